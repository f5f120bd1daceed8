package main

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"

	"github.com/omnirelay/leadership/internal/storage/storeurl"
	"github.com/omnirelay/leadership/internal/text/secret"
	"github.com/omnirelay/leadership/internal/text/shellword"
)

// hint is a command of ours that can be pasted where this one was typed. A name that is not the value of a flag must
// come from shellword.Name.
func hint(args ...string) string { return shellword.Hint(args...) }

// hint is like the function [hint], for the same registry.
func (a *asker) hint(args ...string) string { return hint(slices.Concat(args, a.givenFlags())...) }

// givenFlags returns the flags with which this command has chosen its registry, without passwords.
func (a *asker) givenFlags() (flags []string) {
	if a.storeURL != "" {
		flags = append(flags, "--store", cmp.Or(storeurl.Redact(a.storeURL), "URL"))
	}
	if a.registry != "" {
		flags = append(flags, "--registry", secret.Message(a.registry))
	}
	if a.clusterPath != "" {
		flags = append(flags, "--cluster", a.clusterPath)
	}
	return append(flags, a.nodeFlags()...)
}

// registryFlags returns the flags that choose this command's registry in any shell and directory, without passwords.
func (a *asker) registryFlags() []string {
	if a.direct != nil {
		return a.storeFlags()
	}
	if path, err := filepath.Abs(a.cluster.Path); err == nil && a.cluster.Path != "" {
		return append([]string{"--cluster", path}, a.nodeFlags()...)
	}
	return a.nodeFlags()
}

// storeFlags is [asker.registryFlags] in direct mode.
func (a *asker) storeFlags() []string {
	return storeurl.Flags(cmp.Or(a.storeURL, os.Getenv(storeVariable)), a.registry)
}

// nodeFlags returns the flag for the only node that is asked, if there is one.
func (a *asker) nodeFlags() []string {
	if base, ok := a.urls[a.node]; ok {
		return []string{"--url", secret.Message(base)}
	}
	if a.node != "" {
		return []string{"--grpc-url", secret.Message(a.node)}
	}
	return nil
}
