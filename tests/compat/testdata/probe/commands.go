package main

// This file is added to each program of the last release, and of the working tree, with go build -overlay.
// With LEADERSHIP_COMPAT_PROBE=commands the program prints its commands and flags, hidden ones included, and exits.
// With shown-commands it prints only those that its help texts show.

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var probeShown = os.Getenv("LEADERSHIP_COMPAT_PROBE") == "shown-commands"

func init() {
	if probeShown || os.Getenv("LEADERSHIP_COMPAT_PROBE") == "commands" {
		root := newCommand()
		probeCommand(root.Name(), root)
		os.Exit(0)
	}
}

func probeCommand(path string, cmd *cobra.Command) {
	if probeShown && (cmd.Hidden || cmd.Deprecated != "") {
		return
	}
	fmt.Println(path)
	cmd.InitDefaultVersionFlag()
	flag := func(f *pflag.Flag) {
		if probeShown && f.Hidden {
			return
		}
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
