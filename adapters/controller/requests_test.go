package controller

import (
	"strconv"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestRequestsWithoutAnObjectAreKeptUpToALimit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		named := func(name string) reconcile.Request {
			return reconcile.Request{NamespacedName: types.NamespacedName{Name: name}}
		}
		rs := &requests{cached: func(r reconcile.Request) bool { return r == named("object") }, log: logr.Discard()}
		rs.remember(0, named("object"))
		rs.remember(0, named("fixed key"))
		time.Sleep(24 * time.Hour)
		if rs.sweep(); len(rs.byShard[0]) != 2 {
			t.Errorf("after a day, the requests are %v", rs.byShard[0])
		}
		for i := range maxUncached {
			rs.remember(1, named(strconv.Itoa(i)))
		}
		rs.sweep()
		if _, kept := rs.byShard[0][named("object")]; !kept || len(rs.byShard[0]) != 1 || len(rs.byShard[1]) != maxUncached {
			t.Errorf("at the limit, %v and %d newer requests remain", rs.byShard[0], len(rs.byShard[1]))
		}
	})
}
