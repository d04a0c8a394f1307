package test

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/assert"
	apps "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

func TestChart_RefusesAnUpgradeThatCouldEndTheQuorum(t *testing.T) {
	for name, c := range map[string]struct {
		ready, of int32
		rollout   bool
		values    string
		refused   bool
	}{
		"all pods are ready":             {ready: 3},
		"one is down":                    {ready: 2, refused: true},
		"the operator insists":           {ready: 2, values: "unreadyRevision: 7"},
		"the operator insisted earlier":  {ready: 2, values: "unreadyRevision: 6", refused: true},
		"half of the pods are down":      {ready: 2, of: 4, refused: true},
		"the standby is down":            {ready: 1, of: 2, refused: true},
		"the quorum is lost already":     {ready: 1},
		"the previous upgrade has stuck": {ready: 2, rollout: true, refused: true},
	} {
		set := render(t, "").set
		set.Status = apps.StatefulSetStatus{
			Replicas: cmp.Or(c.of, 3), ReadyReplicas: c.ready, CurrentRevision: "a", UpdateRevision: "a",
		}
		if c.rollout {
			set.Status.UpdateRevision = "b"
		}
		_, err := revision{"tiercel", 7, []runtime.Object{set}}.template(c.values)
		if c.refused {
			assert.ErrorContains(t, err, "--set unreadyRevision=7", name)
		} else {
			assert.NoError(t, err, name)
		}
	}
}
