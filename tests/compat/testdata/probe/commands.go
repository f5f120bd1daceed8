package main

// This file is added to each program of each release, and of the working tree, with go build -overlay.
// With LEADERSHIP_COMPAT_PROBE=commands the program prints its commands and flags, hidden ones included, and exits.

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func init() {
	if os.Getenv("LEADERSHIP_COMPAT_PROBE") == "commands" {
		root := newCommand()
		probeCommand(root.Name(), root)
		os.Exit(0)
	}
}

func probeCommand(path string, cmd *cobra.Command) {
	fmt.Println(path)
	cmd.InitDefaultVersionFlag()
	flag := func(f *pflag.Flag) {
		value := " VALUE"
		if f.NoOptDefVal != "" {
			value = ""
		}
		fmt.Printf("%s --%s%s\n", path, f.Name, value)
		if f.Shorthand != "" {
			fmt.Printf("%s -%s (--%s)\n", path, f.Shorthand, f.Name)
		}
	}
	cmd.LocalFlags().VisitAll(flag)
	cmd.InheritedFlags().VisitAll(flag)
	for _, sub := range cmd.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			probeCommand(path+" "+name, sub)
		}
	}
}
