// Package controller elects the replicas of a controller-runtime manager. One replica leads, or all share the objects.
//
// Create the manager with [NewManager]. It keeps controller-runtime's election and its Lease, but a replica takes that Lease only
// while it leads a scope, and therefore need not wait until the Lease of a dead leader has expired. Standbys keep warm caches, and
// reconciles get the fencing token.
//
// To spread the objects over all replicas, also set [Options.Shards], and finish each controller's builder with [Complete].
//
// The API server does not check fencing tokens. Only an object's resourceVersion refuses the late write of a replica that was
// paused or killed.
//
// This package is a separate module, so that the SDK does not depend on Kubernetes. See docs/build/controllers.md.
package controller
