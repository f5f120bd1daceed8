package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/omnirelay/leadership/core/log"
)

// refusal is why a data directory is not used: what was found where, and what to do about it.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

func refuse(path, remedy, format string, args ...any) error {
	return refusal{fmt.Errorf("%s: %w; %s", path, fmt.Errorf(format, args...), remedy)}
}

// permanent is a refusal that a restart cannot resolve. It matches [log.ErrNeedsOperator].
type permanent struct{ error }

func (p permanent) Unwrap() []error { return []error{p.error, log.ErrNeedsOperator} }

const (
	ownerRemedy = "a node cannot use another node's log: check clusterId, nodeId and dataDir (a node's number is a hash of its nodeId)"

	// replaceRemedy is the way back after damage that the node cannot repair. A voter that started empty would have
	// forgotten its votes and the entries it acknowledged; core refuses that.
	replaceRemedy = "this node cannot rejoin: while the other nodes run, replace it with a new node (omnirelay mesh nodes replace). " +
		"If the other nodes are not a majority, restore a backup (leaderd restore)"

	// markRemedy is what helps after damage on a node with an external store. A node
	// without its mark vouches for nothing when the store's server becomes another.
	markRemedy = "do not simply delete it: this node needs it to detect that the store lost writes. " +
		"If the store's server has not been restarted or replaced since this node stopped, " +
		"move the whole data directory away and start this node empty. " +
		"Otherwise do the same, then run leaderd fence jump; the nodes wait until you do"
)

// isDamage reports whether an error from reading the log is about its content. A call that the operating system
// refused says nothing about the content.
func isDamage(err error) bool {
	return err != nil && !errors.As(err, new(refusal)) && (!errors.As(err, new(syscall.Errno)) || errors.Is(err, fs.ErrNotExist))
}

// explain makes a refusal of what went wrong while a log was read.
func explain(o Options, err error) error {
	remedy := replaceRemedy
	switch {
	case !isDamage(err):
		return unusable(o.folder(), err)
	case o.store() != storeRaft:
		remedy = markRemedy
	}
	return permanent{refuse(o.folder(), remedy, "the log is damaged: %w", err)}
}

// unusable is a refusal for what the operating system does not let us do; nil without an error.
func unusable(path string, err error) error {
	if err == nil || errors.As(err, new(refusal)) {
		return err
	}
	if named, ok := errors.AsType[*fs.PathError](err); ok {
		path, err = named.Path, named.Err
	}
	remedy := "check the disk and the system log"
	switch {
	case noRoom(err):
		remedy = "free disk space and start again"
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		remedy = "give the user that runs this node read and write access"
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
	remedy := fmt.Sprintf("to move the registry, back it up from %s (leaderd backup), restore it in %s, and use an empty dataDir here; "+
		"otherwise set registry.store: %[1]s. An empty registry would repeat fencing tokens", found, want)
	return refuse(path, remedy, "this node's registry was kept in %s, and registry.store is %s", found, want)
}
