package test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"
)

// nodeID returns the id that a pod has on its volume.
func (d *drill) nodeID(i int) string {
	return regexp.MustCompile(`n-[0-9a-f]{16}`).FindString(string(must(os.ReadFile(d.volume(i) + "/data/node.yaml"))))
}

// certificate returns the certificate of a pod, which the CA of the clients must verify for name.
func (d *drill) certificate(i int, name string) *x509.Certificate {
	conn, err := tls.Dial("tcp", d.pods[i].address("https"), &tls.Config{RootCAs: d.service.roots, ServerName: name})
	require.NoError(d.t, err)
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0]
}

// requireOwnIdentities checks that each pod has its own key, and a certificate for only its own id and DNS name.
func (d *drill) requireOwnIdentities() {
	keys := map[string]bool{}
	host := func(i int) string { return strings.TrimSuffix(d.dnsName(i), ".") }
	for i := range d.pods {
		cert := d.certificate(i, host(i))
		keys[string(cert.RawSubjectPublicKeyInfo)] = true
		require.Equal(d.t, "[tiercel://node tiercel://node/"+d.nodeID(i)+"]", fmt.Sprint(cert.URIs))
		require.Error(d.t, cert.VerifyHostname(host((i+1)%len(d.pods))))
		require.NoError(d.t, cert.VerifyHostname("storage.example"))
		for _, domain := range []string{"", ".tiercel", ".tiercel.svc", ".tiercel.svc.cluster.local"} {
			require.NoError(d.t, cert.VerifyHostname("tiercel"+domain))
			require.NoError(d.t, cert.VerifyHostname("tiercel-s3"+domain))
		}
	}
	require.Len(d.t, keys, len(d.pods))
}

// awaitRenewal waits until each pod has replaced its key.
func (d *drill) awaitRenewal() {
	key := func(i int) string { return string(d.certificate(i, "tiercel").RawSubjectPublicKeyInfo) }
	var old []string
	for i := range d.pods {
		old = append(old, key(i))
	}
	for i := range d.pods {
		d.until("true", func() string { return fmt.Sprint(key(i) != old[i]) })
	}
	d.requireOwnIdentities()
}

// addPod raises replicas by one, and starts the new pod.
func (d *drill) addPod() int {
	i := len(d.pods)
	d.release = render(d.t, fmt.Sprintf("replicas: %d\n%s", i+1, drillValues))
	d.pods = append(d.pods, nil)
	d.provision(i)
	d.start(i)
	return i
}

func (d *drill) scaleUp() {
	d.awaitReady(d.addPod())
	d.requireOwnIdentities()
}

// withdrawCA follows the guide. The chart's CA then admits no pod, but a join token does.
func (d *drill) withdrawCA() {
	d.awaitAnswer("/cluster/status", "ca_exposed")
	old := d.secrets.read("tiercel-tls", "ca.crt")
	d.followGuide(rotationBlock)
	require.NotEqual(d.t, old, d.secrets.read("tiercel-tls", "ca.crt"))
	for i := range d.pods { // the new pod must not reach one that still trusts the old CA
		d.until("false", func() string {
			return fmt.Sprint(bytes.Contains(must(os.ReadFile(d.volume(i)+"/data/tls/ca.crt")), old))
		})
	}
	d.readAll() // with the old CA
	d.service.roots = newService(d.secrets).roots

	i := d.addPod()
	d.until("join-token create --rejoin", d.pods[i].log)
	require.NotContains(d.t, d.service.ask("GET", "/cluster/workers"), d.nodeID(i))
	d.followGuide(joinTokenBlock)
	d.terminate(i)
	d.start(i)
	d.awaitReady(i)
	d.requireOwnIdentities()
	d.scrape()
	require.Contains(d.t, d.succeeds(d.run("init-after-rotation", &d.job.Spec.Template.Spec)), "exists already")
}
