package main

// The container image has no CA bundle. Where the system has none, Go uses this copy of Mozilla's root certificates to
// verify public servers, such as S3 or a JWKS URL. Nodes and their callers are verified only against tls.ca.
import _ "golang.org/x/crypto/x509roots/fallback"
