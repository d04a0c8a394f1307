package test

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// execKubectl runs commands in the pod, prints the keys of the API server, and writes secrets.
const execKubectl = `kubectl() {
	case $* in
	'get --raw /openid/v1/jwks') echo "$JWKS" ;;
	'-n tiercel exec '*'tiercel-0 -- tiercel '*)
		while [ "$1" != -- ]; do shift; done
		shift 2
		env -i $ENTER "$@" ;;
	'-n tiercel create secret generic '*) mkdir -p "$6"; cp "${7#--from-file=}" "$6" ;;
	'-n tiercel apply -f -') ;;
	*) [ "$4" = configmap ] ;;
	esac
}
`

// followGuide runs a block of the guide against pod 0, and returns its output.
func (d *drill) followGuide(block int, env ...string) string {
	node := d.pods[0].cmd
	enter := slices.Concat(node.Env, []string{node.Path}, node.Args[1:slices.Index(node.Args, "/tiercel")+1])
	sh := exec.Command("sh", "-ec", execKubectl+commandsOfGuide(block))
	sh.Dir = string(d.secrets)
	sh.Env, sh.Stderr = append(env, "ENTER="+strings.Join(enter, " ")), d.t.Output()
	out, err := sh.Output()
	require.NoError(d.t, err)
	return strings.TrimSpace(string(out))
}

func (d *drill) as(token string) *service {
	return &service{roots: d.service.roots, token: token, endpoints: d.service.endpoints}
}

// requireConfined tries a token on each pod.
func (d *drill) requireConfined(token, file string) {
	user := d.as(token)
	for _, c := range []struct{ method, dir, want string }{
		{"PUT", "llm", "201 Created"}, {"PUT", "other", "403 Forbidden"}, {"DELETE", "llm", "403 Forbidden"},
	} {
		for i := range d.pods {
			require.Contains(d.t, user.ask(c.method, fmt.Sprintf("/files/models/%s/%s-%d", c.dir, file, i)), c.want)
		}
	}
}

func (d *drill) addUser() {
	commands := commandsOfGuide(installBlock) + commandsOfGuide(userBlock)
	require.Equal(d.t, 5, strings.Count(commands, "\n"), "the guide promises five commands")
	d.requireConfined(d.followGuide(userBlock), "user")
}

func (d *drill) addServiceAccount() {
	key, encode := must(rsa.GenerateKey(rand.Reader, 2048)), base64.RawURLEncoding.EncodeToString
	d.followGuide(serviceAccountBlock, fmt.Sprintf(
		`JWKS={"keys":[{"use":"sig","kty":"RSA","kid":"1","alg":"RS256","n":%q,"e":"AQAB"}]}`, encode(key.N.Bytes())))
	tokenOf := func(account string) string {
		text := encode([]byte(`{"alg":"RS256","kid":"1"}`)) + "." + encode(fmt.Appendf(nil,
			`{"iss":"https://kubernetes.default.svc.cluster.local","aud":["tiercel"],"sub":%q,"exp":%d}`,
			"system:serviceaccount:"+account, time.Now().Add(time.Hour).Unix()))
		sum := sha256.Sum256([]byte(text))
		return text + "." + encode(must(rsa.SignPKCS1v15(nil, key, crypto.SHA256, sum[:])))
	}
	d.requireConfined(tokenOf("training:trainer"), "job")
	require.Contains(d.t, d.as(tokenOf("other:trainer")).ask("GET", "/files/models/llm/job-0"), "401 Unauthorized")
	d.loadModel(tokenOf)
}

// loadModel runs the init container of the example, pinned to the older of two releases.
func (d *drill) loadModel(tokenOf func(account string) string) {
	c := d.service.client()
	defer c.http.CloseIdleConnections()
	publish := func(name string) (id string) {
		require.Regexp(d.t, "^20", answer(c.do("PUT", "/files/models/llm/weights", name)))
		published := answer(c.do("POST", "/releases", `{"directory":"/models/llm/","name":"`+name+`"}`))
		match := regexp.MustCompile(`"id":"([0-9a-f]{40})"`).FindStringSubmatch(published)
		require.NotNil(d.t, match, published)
		return match[1]
	}
	text := strings.ReplaceAll(string(must(os.ReadFile("../../kubernetes/load-model.yaml"))), "RELEASE_ID]",
		`"`+publish("v1")+`"]`)
	publish("v2")
	var example core.Pod
	require.NoError(d.t, yaml.UnmarshalStrict([]byte(text), &example))

	spec, root := &example.Spec, filepath.Join(d.dir, example.Name)
	for _, m := range spec.InitContainers[0].VolumeMounts {
		dir := filepath.Join(root, m.MountPath)
		shell(d.t, "mkdir -p -m 777 %s", dir)
		v := spec.Volumes[slices.IndexFunc(spec.Volumes, func(v core.Volume) bool { return v.Name == m.Name })]
		switch {
		case v.ConfigMap != nil:
			require.Contains(d.t, commandsOfGuide(serviceAccountBlock), "configmap "+v.ConfigMap.Name+" ")
			require.NoError(d.t, os.WriteFile(dir+"/ca.crt", d.secrets.read("tiercel-tls", "ca.crt"), 0o644))
		case v.Projected != nil:
			source := v.Projected.Sources[0].ServiceAccountToken
			require.Equal(d.t, "tiercel", source.Audience)
			token := tokenOf(example.Namespace + ":" + spec.ServiceAccountName)
			require.NoError(d.t, os.WriteFile(filepath.Join(dir, source.Path), []byte(token), 0o644))
		}
	}
	spec.Containers, spec.Volumes = spec.InitContainers, nil
	d.network.names.Store("tiercel.tiercel.svc.cluster.local.", d.pods[1].ip)
	d.succeeds(d.run(example.Name, spec))
	require.Equal(d.t, "v1", string(must(os.ReadFile(root+"/models/llm/weights"))))
}
