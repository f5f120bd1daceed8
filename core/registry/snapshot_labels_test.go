package registry

import (
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
)

func TestWithoutLabelsKeepsEveryOtherField(t *testing.T) {
	r := &core.Record{Labels: map[string]string{"key": "value"}}
	for field, v := range reflect.ValueOf(r).Elem().Fields() {
		switch {
		case !field.IsExported() || field.Name == "Labels":
		case v.CanInt():
			v.SetInt(1)
		case v.CanUint():
			v.SetUint(1)
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		default:
			v.Set(reflect.ValueOf("text").Convert(field.Type))
		}
	}
	got := withoutLabels(r)
	r.Labels = nil
	if !proto.Equal(got, r) {
		t.Errorf("got {%v}, want {%v}", got, r)
	}
}
