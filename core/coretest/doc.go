// Package coretest is not for use outside this module. It has helpers for the tests of core, such as the language of
// the scenario tests in testdata.
package coretest
