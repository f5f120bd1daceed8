// Package controller elects the replicas of a controller-runtime manager. One replica leads, or all share the objects.
//
// Create the manager with [NewManager], and finish each controller's builder with [Complete]. Such a wrapped controller runs in
// every replica, so its cache stays warm, but its reconciler is called only in the replica that owns the request. A replica that
// gains a scope first waits until its cache has caught up with the API server, and then queues every request that it has seen
// for that scope.
//
// The API server does not check fencing tokens. Only an object's resourceVersion refuses the late write of a replica that was
// paused or killed.
//
// This package is a separate module, so that the SDK does not depend on Kubernetes. See docs/build/controllers.md.
package controller
