package test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/chart/v2/lint"
	"helm.sh/helm/v4/pkg/chart/v2/lint/support"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	security "k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"
)

var update = flag.Bool("update", false, "rewrite the plain manifests")

const ownSecrets = "generate: {ca: false, tokens: false}"

const everything = `
image: {name: "registry.example/tiercel:v2", pullPolicy: Always, pullSecrets: [registry]}
replicas: 100
secrets: {links: links, keyring: keyring}
topology: {onePodPerMachine: false, zoneAs: dc}
service: {type: LoadBalancer, annotations: {a: b}}
ingress:
  enabled: true
  className: nginx
  annotations: {nginx.ingress.kubernetes.io/proxy-body-size: 1g}
  hosts: [hub.example]
  tls: [{hosts: [hub.example], secretName: public}]
s3:
  enabled: true
  rootKeySecret: root
  service: {type: NodePort, annotations: {a: b}}
  ingress: {enabled: true, hosts: [s3.example]}
buckets: [models, datasets]
hub: {upstream: "https://huggingface.co", allow: [Qwen/*, gpt2], tokenSecret: hub}
extraVolumes: [{name: cas, configMap: {name: private-cas}}]
extraVolumeMounts: [{name: cas, mountPath: /etc/cas}]
serviceMonitor: {enabled: true, labels: {release: prometheus}}
shutdownDelaySeconds: 600
tlsNames: [storage.example]
clusterDomain: k8s.example
extraArgs: [--log-format=json]
extraEnv: [{name: OTEL_EXPORTER_OTLP_HEADERS, valueFrom: {secretKeyRef: {name: tiercel-metrics, key: token}}}]
podLabels: {team: storage}
podAnnotations: {a: b}
nodeSelector: {disk: fast}
tolerations: [{key: storage, operator: Exists}]
priorityClassName: high
`

func TestChart_HelmKubernetesAndTheServerAcceptIt(t *testing.T) {
	for name, values := range map[string]string{
		"defaults": "", "everything": everything, "one free node": `{replicas: 1, secrets: {license: ""}}`,
		"own secrets": ownSecrets, "two disks": twoDisks, "own certificate": `secrets: {ca: ""}`,
		"init by hand": `{init: {enabled: false}, persistence: {size: 1.5Ti, storageClass: fast, diskType: nvme}}`,
	} {
		t.Run(name, func(t *testing.T) {
			for _, m := range lint.RunAll(chartDir, valuesOf(values), "tiercel").Messages {
				assert.Less(t, m.Severity, support.WarningSev, m.Error())
			}
			r, root := render(t, values), t.TempDir()
			spec := &r.set.Spec.Template.Spec
			assertRestricted(t, &r.set.Spec.Template)
			if r.job != nil {
				assertRestricted(t, &r.job.Spec.Template)
			}
			s := makeSecrets(t, r)
			s.mount(t, spec, root)
			for _, mount := range spec.Containers[0].VolumeMounts {
				require.NoError(t, os.MkdirAll(root+mount.MountPath, 0o755))
			}
			args, env := s.commandLine(t, &spec.Containers[0], "tiercel-0", "")
			for i := range args {
				args[i] = strings.Replace(args[i], "=/", "="+root+"/", 1)
			}
			check := exec.Command(program, append(args, "--check")...)
			check.Env = env
			out, err := check.CombinedOutput()
			require.NoError(t, err, "%s", out)
			assert.NotContains(t, r.text, "--insecure")
			assert.Equal(t, values == everything, strings.Contains(r.text, "--keyring="))
		})
	}
}

const twoDisks = `persistence: {storageClass: fast,
  disks: [{size: 1Ti}, {size: 8Ti, storageClass: slow, diskType: hdd}]}`

func TestChart_EachDiskHasAClaimAMountAndAnArgument(t *testing.T) {
	set := render(t, twoDisks).set.Spec
	node := set.Template.Spec.Containers[0]
	require.Len(t, set.VolumeClaimTemplates, 3)
	for i, want := range []struct{ class, size, options string }{{"fast", "1Ti", ""}, {"slow", "8Ti", ",type=hdd"}} {
		claim, mount := set.VolumeClaimTemplates[i+1], node.VolumeMounts[i+1]
		assert.Equal(t, want.class, *claim.Spec.StorageClassName)
		assert.Equal(t, want.size, claim.Spec.Resources.Requests.Storage().String())
		assert.Equal(t, claim.Name, mount.Name)
		assert.Contains(t, node.Args, "--disk="+mount.MountPath+want.options)
	}
}

func assertRestricted(t *testing.T, pod *core.PodTemplateSpec) {
	level := security.LevelVersion{Level: security.LevelRestricted, Version: security.LatestVersion()}
	evaluator := must(policy.NewEvaluator(policy.DefaultChecks(), nil))
	result := policy.AggregateCheckResults(evaluator.EvaluatePod(level, &pod.ObjectMeta, &pod.Spec))
	assert.True(t, result.Allowed, result.ForbiddenDetail())
}

func TestChart_SelectorsAndPortsReachTheNodesAndNotTheJob(t *testing.T) {
	r := render(t, everything)
	selects := func(selector, of labels.Set) bool { return selector.AsSelector().Matches(of) }
	selectors := []labels.Set{r.set.Spec.Selector.MatchLabels, r.budget.Spec.Selector.MatchLabels}
	spec := &r.set.Spec.Template.Spec
	require.Len(t, r.services, 3)
	for name, service := range r.services {
		selectors = append(selectors, service.Spec.Selector)
		assert.Equal(t, name == r.set.Spec.ServiceName, selects(r.monitor.Spec.Selector.MatchLabels, service.Labels),
			"each pod is scraped once")
		for _, port := range service.Spec.Ports {
			listens := fmt.Sprintf("=0.0.0.0:%d ", portOf(spec, port.TargetPort.StrVal))
			assert.Contains(t, strings.Join(spec.Containers[0].Args, " "), listens)
		}
	}
	for _, selector := range selectors {
		assert.True(t, selects(selector, r.set.Spec.Template.Labels))
		assert.False(t, selects(selector, r.job.Spec.Template.Labels))
	}
}

func TestChart_AnUpgradeChangesNothingImmutable(t *testing.T) {
	before, after := render(t, ""), render(t, everything)
	assert.NotEqual(t, before.job.Name, after.job.Name)
	after.set.Spec.Replicas, after.set.Spec.Template = before.set.Spec.Replicas, before.set.Spec.Template
	assert.Equal(t, before.set.Spec, after.set.Spec)
	assert.Equal(t, render(t, "replicas: 5").set.Spec.Template, render(t, "replicas: 6").set.Spec.Template)
}

func TestChart_APodMayWaitForInitOrCatchUpForAYear(t *testing.T) {
	r := render(t, "")
	probe := r.set.Spec.Template.Spec.Containers[0].StartupProbe
	assert.Greater(t, int(probe.FailureThreshold)*int(probe.PeriodSeconds), 365*24*3600)
	assert.Empty(t, r.job.Annotations, "with --wait, Helm would run a hook only when the pods are ready")
}

func TestChart_PodsAddedToASingleOneJoinItAndFoundNothing(t *testing.T) {
	r := render(t, "replicas: 1")
	assert.Contains(t, r.text, "--join=tiercel-0.tiercel-nodes.tiercel.svc.cluster.local:8892\n")
	assert.NotNil(t, r.job)
}

func TestChart_PodsGetTheirLabelsAnnotationsAndEnvironment(t *testing.T) {
	r := render(t, everything)
	for _, pod := range []core.PodTemplateSpec{r.set.Spec.Template, r.job.Spec.Template} {
		assert.Equal(t, "storage", pod.Labels["team"])
		assert.Equal(t, "b", pod.Annotations["a"])
	}
	assert.Contains(t, r.text, "name: OTEL_EXPORTER_OTLP_HEADERS")
}

func TestChart_TheMonitorGivesTheAlertsAJobForEachClusterAndTheQuotas(t *testing.T) {
	e := render(t, everything).monitor.Spec.Endpoints[0]
	assert.Equal(t, []string{"true"}, e.Params["tenants"])
	require.Equal(t, "job", e.RelabelConfigs[0].TargetLabel)
	assert.Equal(t, "tiercel/tiercel", *e.RelabelConfigs[0].Replacement)
}

func TestChart_TheGuideMakesRulesForTheOperator(t *testing.T) {
	sh := exec.Command("sh", "-ec", commandsOfGuide(alertsBlock)+"cat rules.yaml")
	sh.Dir = t.TempDir()
	require.NoError(t, os.Symlink(must(filepath.Abs("../..")), filepath.Join(sh.Dir, "deploy")))
	var rules monitoring.PrometheusRule
	_, _, err := strictDecoder(t).Decode(must(sh.Output()), nil, &rules)
	require.NoError(t, err)
	assert.Contains(t, fmt.Sprint(rules.Spec.Groups), "{{ $labels.instance }}")
}

func TestChart_IngressesReachTheServicesOverTLSWithoutALimit(t *testing.T) {
	r := render(t, everything)
	require.Len(t, r.ingresses, 2)
	for i, host := range []string{"hub.example", "s3.example"} {
		ingress := r.ingresses[i]
		backend := ingress.Spec.Rules[0].HTTP.Paths[0].Backend.Service
		assert.Equal(t, r.services[backend.Name].Spec.Ports[0].Name, backend.Port.Name)
		assert.Equal(t, []string{host, host}, []string{ingress.Spec.Rules[0].Host, ingress.Spec.TLS[0].Hosts[0]})
		assert.Equal(t, "HTTPS", ingress.Annotations["nginx.ingress.kubernetes.io/backend-protocol"])
		assert.Equal(t, []string{"1g", "0"}[i], ingress.Annotations["nginx.ingress.kubernetes.io/proxy-body-size"])
		assert.Regexp(t, "--tls-names=[^-]*"+host, r.text)
	}
	assert.Empty(t, render(t, "").ingresses)
}

func TestChart_TheAffinityOfTheValuesKeepsThePodsApart(t *testing.T) {
	const values = `affinity:
  nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {}}]}
  podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}]}`
	set := render(t, values).set.Spec
	affinity := set.Template.Spec.Affinity
	assert.NotNil(t, affinity.NodeAffinity)
	terms := affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	require.Len(t, terms, 2)
	assert.Equal(t, []string{"rack", core.LabelHostname}, []string{terms[0].TopologyKey, terms[1].TopologyKey})
	assert.Equal(t, set.Selector, terms[1].LabelSelector)
	assert.Nil(t, render(t, everything).set.Spec.Template.Spec.Affinity)
}

func TestChart_PodsGetTheirBucketsMirrorAndVolumes(t *testing.T) {
	spec := render(t, everything).set.Spec.Template.Spec
	node := spec.Containers[0]
	assert.Subset(t, node.Args, []string{
		"--buckets=models,datasets", "--hub-upstream=https://huggingface.co", "--hub-allow=Qwen/*,gpt2",
		"--hub-token=/etc/tiercel/hub/token",
	})
	assert.Subset(t, node.VolumeMounts, []core.VolumeMount{
		{Name: "hub", MountPath: "/etc/tiercel/hub", ReadOnly: true}, {Name: "cas", MountPath: "/etc/cas"},
	})
	assert.Equal(t, "private-cas", spec.Volumes[len(spec.Volumes)-1].ConfigMap.Name)
}

func TestChart_RefusesBadValuesByName(t *testing.T) {
	for values, want := range map[string]string{
		`replica: 3`: "replica", `replicas: 0`: "replicas", `image: {name: ""}`: "image.name",
		`secrets: {tls: ""}`: "tls", `secrets: {license: ""}`: "needs a licence", `persistence: {size: 100GB}`: "size",
		`topology: {zoneAs: region}`: "zoneAs", `shutdownDelaySeconds: 601`: "shutdownDelaySeconds",
		`serviceMonitor: {interval: 5m}`: "interval", `extraArgs: [--tls-client-auth=require]`: "probes",
		`podLabels: {app.kubernetes.io/name: x}`: "app.kubernetes.io/name", `buckets: [Models]`: "buckets",
		`ingress: {enabled: true}`: "needs hosts", `ingress: {hosts: ["https://a"]}`: "hosts",
		`s3: {ingress: {enabled: true, hosts: [a]}}`: "needs s3.enabled", `hub: {allow: [gpt2]}`: "hub.upstream",
		`extraVolumes: [{name: data}]`: "extraVolumes", `affinity: {nodeAfinity: {}}`: "nodeAfinity",
		`extraArgs: [--root-secret-key=a]`:                      "rootKeySecret",
		`extraEnv: [{name: TIERCEL_ROOT_SECRET_KEY, value: a}]`: "rootKeySecret",
	} {
		_, err := installation.template(values)
		assert.ErrorContains(t, err, want, values)
	}
	for _, name := range []string{"1st", "my.release"} {
		_, err := revision{name: name, number: 1}.template("")
		assert.ErrorContains(t, err, "must begin with a letter", name)
	}
}

func TestChart_ThePlainManifestsAreCurrent(t *testing.T) {
	const file = "../../kubernetes/tiercel.yaml"
	want := "# Generated from deploy/helm/tiercel by 'make manifests'. See docs/operations/kubernetes.md.\n" +
		render(t, ownSecrets).text
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(want), 0o644))
	}
	assert.Equal(t, want, string(must(os.ReadFile(file))), "run 'make manifests'")
}
