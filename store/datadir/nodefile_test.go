package datadir

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestNodeFile_TheChecksumCoversEveryField(t *testing.T) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[NodeFile]()) {
		var n NodeFile
		switch v := reflect.ValueOf(&n).Elem().FieldByIndex(f.Index); v.Kind() {
		case reflect.String:
			v.SetString("x")
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Slice:
			v.Set(reflect.MakeSlice(f.Type, 1, 1))
		case reflect.Struct:
			v.Field(1).SetUint(1)
		default:
			v.SetUint(1)
		}
		assert.NotEqual(t, NodeFile{}.checksum(), n.checksum(), f.Name)
	}
}

func TestSupersede_AbandonsVolumesOnlyAfterATakeoverOfTheNodesOwnGeneration(t *testing.T) {
	n := NodeFile{Generation: 1}
	for i, step := range []struct {
		generation uint64
		fork       string
		abandoned  bool
	}{{2, "", false}, {2, "f-1", false}, {2, "t-1", true}, {2, "", true}, {3, "t-2", false}, {2, "t-1", false}} {
		n.Supersede(step.generation, step.fork)
		assert.Equal(t, step.abandoned, n.Abandoned, "step %d", i)
	}
}
