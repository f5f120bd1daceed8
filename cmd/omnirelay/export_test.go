package main

// NewCommand gives the benchmark of all calls the table of commands.
var NewCommand = newCommand
