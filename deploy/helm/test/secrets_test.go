package test

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

const hookAnnotation = "helm.sh/hook"

func nameOf(o runtime.Object) string { return o.(meta.Object).GetName() }

func without(objects []runtime.Object, name string) []runtime.Object {
	return slices.DeleteFunc(slices.Clone(objects), func(o runtime.Object) bool { return nameOf(o) == name })
}

// hooks returns the events of each secret that a revision writes or deletes.
func (r *release) hooks() map[string]string {
	events := map[string]string{}
	for name, secret := range r.generated {
		events[name] = secret.Annotations[hookAnnotation]
	}
	return events
}

func TestChart_ARollbackAppliesNoSecret(t *testing.T) {
	hooks := render(t, everything).hooks()
	require.Len(t, hooks, 5)
	for name, events := range hooks {
		assert.Equal(t, "pre-install,pre-upgrade", events, name)
	}
}

func TestChart_AnUpgradeWritesOnlyTheSecretsOfADeletedToken(t *testing.T) {
	first := render(t, "")
	before := first.generated
	assert.Equal(t, map[string][]byte{"ca.crt": before["tiercel-ca-key"].Data["ca.crt"]}, before["tiercel-tls"].Data)
	before["tiercel-tls"].Data["ca.crt"] = []byte("the CA after a rotation")
	assert.Empty(t, revision{"tiercel", 2, first.objects}.render(t, "").generated)

	after := revision{"tiercel", 2, without(first.objects, "tiercel-admin")}.render(t, "").generated
	require.ElementsMatch(t, []string{"tiercel-admin", "tiercel-tokens"}, slices.Collect(maps.Keys(after)))
	accepts := func(s *core.Secret) bool {
		hash := fmt.Sprintf("%x", sha256.Sum256(s.Data["token"]))
		return strings.Contains(string(after["tiercel-tokens"].Data["tokens.yaml"]), hash)
	}
	assert.False(t, accepts(before["tiercel-admin"]))
	assert.True(t, accepts(after["tiercel-admin"]))
	assert.True(t, accepts(before["tiercel-metrics"]))

	_, err := revision{"tiercel", 2, without(first.objects, "tiercel-ca-key")}.template("")
	assert.ErrorContains(t, err, "tiercel-ca-key is missing")
}

func TestChart_SecretsOfTheOperatorAreUsedAndNeverWritten(t *testing.T) {
	token := "tiercel_" + strings.Repeat("a", 43)
	own := &core.Secret{Data: map[string][]byte{"token": []byte(token + "\n")}}
	own.Name = "own"
	install := revision{"tiercel", 1, []runtime.Object{own}}
	r := install.render(t, "init: {tokenSecret: own}")
	assert.NotContains(t, r.generated, "own")
	assert.Contains(t, string(r.generated["tiercel-tokens"].Data["tokens.yaml"]),
		fmt.Sprintf("%x", sha256.Sum256([]byte(token))))
	assert.Len(t, install.render(t, "{secrets: {tokens: own}, init: {tokenSecret: own}}").generated, 2, "only the CA")
	_, err := install.template("secrets: {tokens: own}")
	assert.ErrorContains(t, err, "name it in init.tokenSecret")
	_, err = install.template("secrets: {tls: own}")
	assert.ErrorContains(t, err, `set secrets.ca=""`)

	own.Data["token"] = []byte("hunter2")
	_, err = install.template("init: {tokenSecret: own}")
	require.ErrorContains(t, err, "the key token of the secret own must be")
	assert.NotContains(t, err.Error(), "hunter2")
}

func TestChart_TwoReleasesInANamespaceShareOnlyTheLicence(t *testing.T) {
	const values = "{s3: {enabled: true}, serviceMonitor: {enabled: true}}"
	first := render(t, values)
	second := revision{"second", 1, first.objects}.render(t, values)
	require.Len(t, second.objects, len(first.objects))
	for _, o := range second.objects {
		assert.True(t, strings.HasPrefix(nameOf(o), "second-tiercel"), nameOf(o))
	}
	for name := range first.generated {
		assert.NotContains(t, second.text, `"`+name+`"`)
	}
	upgraded := revision{"second", 2, slices.Concat(first.objects, second.objects)}.render(t, values)
	assert.Empty(t, upgraded.generated)
	assert.Equal(t, second.set, upgraded.set)

	_, err := revision{"second", 1, first.objects}.template("secrets: {tokens: tiercel-tokens}")
	assert.ErrorContains(t, err, "belongs to the release tiercel")
}

// record is the secret in which Helm keeps a revision.
func record(release string, number int, status string) *core.Secret {
	return &core.Secret{Type: "helm.sh/release.v1", ObjectMeta: meta.ObjectMeta{
		Name:   fmt.Sprintf("%s.v%d", release, number),
		Labels: map[string]string{"owner": "helm", "name": release, "version": fmt.Sprint(number), "status": status},
	}}
}

func TestChart_AReleaseOfTheFirstChartKeepsItsSecretsAndLosesRevisionsWithOthers(t *testing.T) {
	// Chart 0.1.0 gave every release these names, and its service had no annotations.
	old := revision{"store", 1, nil}.render(t, `{secrets: {ca: tiercel-ca-key, tls: tiercel-tls, tokens: tiercel-tokens},
init: {tokenSecret: tiercel-admin}, serviceMonitor: {tokenSecret: tiercel-metrics}}`)
	old.services["store-tiercel-nodes"].Annotations = nil
	present := append(old.objects, record("store", 1, "superseded"), record("store", 2, "deployed"),
		record("other", 1, "superseded"))

	upgraded := revision{"store", 3, present}.render(t, "")
	assert.Equal(t, old.set, upgraded.set)
	assert.Equal(t, map[string]string{"store.v1": "pre-upgrade"}, upgraded.hooks())
	assert.Contains(t, upgraded.generated["store.v1"].Annotations["helm.sh/hook-delete-policy"], "hook-succeeded")
	atOnce := revision{"store", 3, without(present, "tiercel-admin")}.render(t, "")
	assert.Equal(t, "post-upgrade", atOnce.hooks()["store.v2"])
	assert.Equal(t, "keep", atOnce.generated["tiercel-admin"].Annotations["helm.sh/resource-policy"],
		"Helm deletes what was in the manifest of the old chart")

	present = []runtime.Object{
		upgraded.services["store-tiercel-nodes"], record("store", 2, "superseded"),
		record("store", 4, "superseded"), record("store", 5, "deployed"), // rollbacks to 2 and to 3
	}
	for _, secret := range old.generated {
		present = append(present, secret)
	}
	assert.Empty(t, revision{"store", 6, present}.render(t, "").generated)
	assert.Equal(t, map[string]string{
		"store.v2": "pre-upgrade", "store.v4": "pre-upgrade",
		"tiercel-admin": "pre-install,pre-upgrade", "tiercel-tokens": "pre-install,pre-upgrade",
	}, revision{"store", 6, without(present, "tiercel-admin")}.render(t, "").hooks())

	reinstalled := revision{"store", 1, present[4:]}.render(t, "")
	assert.Empty(t, reinstalled.generated, "the volumes and the secrets have outlasted 'helm uninstall'")
	assert.Equal(t, old.set, reinstalled.set)
}

// 'helm upgrade --reuse-values' ignores the defaults of the new chart.
func TestChart_NeedsNoValueThatTheFirstChartLacks(t *testing.T) {
	r := render(t, `{ingress: null, buckets: null, hub: null, affinity: null, extraVolumes: null,
extraVolumeMounts: null, s3: {ingress: null, rootKeySecret: null}}`)
	assert.Equal(t, render(t, "").set, r.set)
}
