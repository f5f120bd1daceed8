package main

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"
)

// flagsOfField lists the flags that set a field of the API or an option of the SDK, if their names differ from its name.
var flagsOfField = map[string]string{
	"labels": "label", "memberId": "member-id member", "endpoints": "grpc-url", "requestId": "request-id", "correlationId": "correlation-id",
	"toMember": "to", "toProcess": "to", "coordinatorScope": "coordinator", "maxRunTime": "max-run-time", "overdueAfter": "overdue-after",
	"scopes[0].zones": "zones", "node.peerAddress": "peer", "node.httpAddress": "http", "node.grpcAddress": "grpc",
	"by.peerAddress": "peer", "by.httpAddress": "http", "by.grpcAddress": "grpc", "by.name": "by", "name": "set",
}

// withFlagNames rewrites each line of an error that begins with a refused field, so that it names the flag that was typed.
func withFlagNames(cmd *cobra.Command, text string) string {
	refused := regexp.MustCompile(`(?m)^(?:client: |scope: |invalid: )*([\w.[\]-]+): `)
	return refused.ReplaceAllStringFunc(text, func(prefix string) string {
		field := refused.FindStringSubmatch(prefix)[1]
		for flag := range strings.FieldsSeq(flagsOfField[field] + " " + field) {
			if cmd.Flags().Changed(flag) {
				return "--" + flag + ": "
			}
		}
		return prefix
	})
}
