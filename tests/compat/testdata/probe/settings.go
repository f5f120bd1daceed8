package main

// This file is added to leaderd of the last release, and of the working tree, with go build -overlay.
// With LEADERSHIP_COMPAT_PROBE=settings leaderd prints its configuration keys and exits.

import (
	"fmt"
	"os"
	"reflect"
	"strings"

	"github.com/omnirelay/leadership/adapters/config"
)

func init() {
	if os.Getenv("LEADERSHIP_COMPAT_PROBE") == "settings" {
		probeSetting("mesh.leadership", reflect.TypeFor[config.Config]())
		probeSetting("mesh.gossip", reflect.TypeOf(config.Config{}.Gossip))
		os.Exit(0)
	}
}

func probeSetting(key string, t reflect.Type) {
	switch kind := t.Kind(); {
	case kind == reflect.Struct:
		for field := range t.Fields() {
			if name := field.Tag.Get("yaml"); name != "" && name != "-" {
				probeSetting(key+"."+name, field.Type)
			}
		}
	case kind == reflect.Pointer:
		probeSetting(key, t.Elem())
	case kind == reflect.Slice:
		probeSetting(key+"[]", t.Elem())
	case kind == reflect.Map:
		probeSetting(key+".*", t.Elem())
	case t.Name() == "Duration" || t.Name() == "Interval":
		fmt.Println(key, "duration")
	case strings.Contains(kind.String(), "int"):
		fmt.Println(key, "integer")
	default:
		fmt.Println(key, kind)
	}
}
