package main

import "github.com/omnirelay/leadership/adapters/client"

func init() { markFinished = client.MarkFinished }
