package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
)

// refusal is why a data directory is not used: what was found where, and what to do about it.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

func refuse(path, remedy, format string, args ...any) error {
	return refusal{fmt.Errorf("%s: %w; %s", path, fmt.Errorf(format, args...), remedy)}
}

const (
	ownerRemedy = "check the configured ids and the data directory; a log is never handed from one node to another"

	// replaceRemedy is the way back after damage. A voter that started empty would have
	// forgotten its votes and the entries it acknowledged; core refuses that.
	replaceRemedy = "this node cannot come back: while the others run, let a new one take its place (omnirelay mesh nodes replace). " +
		"Without a majority of the others, restore a backup (leaderd restore)"

	// markRemedy is what helps after damage on a node with an external store. A node
	// without its mark vouches for nothing when the store's server becomes another.
	markRemedy = "do not simply delete it: without it this node cannot tell whether the store lost something. " +
		"When the store's server was neither restarted nor replaced since this node stopped, " +
		"move the whole data directory away and start this node empty. " +
		"Otherwise do the same, and the nodes wait until an operator jumps the fence (leaderd fence jump)"
)

// explain makes a refusal of what went wrong while a log was read. It is damage, unless the operating system
// refused something: that says nothing about the content.
func explain(o Options, err error) error {
	remedy := replaceRemedy
	switch {
	case errors.As(err, new(refusal)):
		return err
	case errors.As(err, new(syscall.Errno)) && !errors.Is(err, fs.ErrNotExist):
		return unusable(o.folder(), err)
	case o.store() != storeRaft:
		remedy = markRemedy
	}
	return refuse(o.folder(), remedy, "the log is damaged: %w", err)
}

// unusable is a refusal for what the operating system does not let us do; nil without an error.
func unusable(path string, err error) error {
	if err == nil || errors.As(err, new(refusal)) {
		return err
	}
	if named, ok := errors.AsType[*fs.PathError](err); ok {
		path, err = named.Path, named.Err
	}
	remedy := "look at the disk and at the system's own log"
	switch {
	case noRoom(err):
		remedy = "make room and start again"
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		remedy = "let the user that runs this node read and write it"
	}
	return refuse(path, remedy, "the data directory cannot be used: %w", err)
}

func noRoom(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// within says in which file something is wrong; nil without an error.
func within(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", name, err)
}

func otherStore(path, found, want string) error {
	remedy := fmt.Sprintf("to move the registry, back it up from %s (leaderd backup), restore it in %s, and name an empty dataDir here; "+
		"otherwise write registry.store: %[1]s. A registry that starts anew would give fences twice", found, want)
	return refuse(path, remedy, "this node's registry was kept in %s, and registry.store is %s", found, want)
}
