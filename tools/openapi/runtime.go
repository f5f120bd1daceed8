// Package openapi pins a generator of OpenAPI clients. tests/clients builds a generated client with this go.mod.
package openapi

import _ "github.com/oapi-codegen/runtime" // generated clients import it
