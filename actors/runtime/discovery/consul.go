package discovery

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/cluster/clusterproviders/consul"
	"github.com/hashicorp/consul/api"

	"tiercel/cluster/model"
)

// consul registers a service of the cluster's name at the local agent, with a check that expires after three seconds.
func (f *Finder) consul() (cluster.ClusterProvider, string, error) {
	conf, err := f.consulConfig()
	if err != nil {
		return nil, "", err
	}
	provider, err := consul.NewWithConfig(conf)
	if err != nil {
		return nil, "", model.Errorf(model.CodeInvalidArgument, "discovery", "consul cannot be queried at %q: %w",
			conf.Address, err)
	}
	return provider, f.cfg.Name, nil
}

func (f *Finder) consulConfig() (*api.Config, error) {
	conf := api.DefaultConfig() // reads the CONSUL_ environment variables
	if len(f.cfg.Address) > 0 {
		conf.Address = f.cfg.Address[0]
	}
	client, err := api.NewHttpClient(conf.Transport, conf.TLSConfig)
	if err != nil {
		return nil, model.Errorf(model.CodeInvalidArgument, "discovery",
			"the CONSUL_ variables for TLS cannot be used: %w", err)
	}
	client.Transport = &backoffTransport{finder: f, base: &consulProvider{base: client.Transport, token: conf.Token}}
	conf.HttpClient = client
	return conf, nil
}

// consulProvider works around two gaps in the Consul provider. It registers the service again if the agent has removed
// it, which happens after a minute of failed checks. It also adds the token to the watch request, which lacks it.
type consulProvider struct {
	base  http.RoundTripper
	token string

	mu           sync.Mutex
	registration *http.Request
	body         []byte
}

// RoundTrip implements http.RoundTripper.
func (l *consulProvider) RoundTrip(r *http.Request) (*http.Response, error) {
	if l.token != "" && r.Header.Get("X-Consul-Token") == "" {
		r = r.Clone(r.Context())
		r.Header.Set("X-Consul-Token", l.token)
	}
	if strings.HasPrefix(r.URL.Path, "/v1/agent/service/register") {
		if err := l.keep(r); err != nil {
			return nil, err
		}
	}
	resp, err := l.base.RoundTrip(r)
	if err == nil && resp.StatusCode >= 400 && strings.HasPrefix(r.URL.Path, "/v1/agent/check/update/") {
		l.again(r)
	}
	return resp, err
}

// keep remembers a registration.
func (l *consulProvider) keep(r *http.Request) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.registration, l.body = r.Clone(r.Context()), body
	return nil
}

// again repeats the registration. If that fails, the next update of the check retries it.
func (l *consulProvider) again(update *http.Request) {
	l.mu.Lock()
	kept, body := l.registration, l.body
	l.mu.Unlock()
	if kept == nil {
		return
	}
	r := kept.Clone(update.Context())
	r.Body = io.NopCloser(bytes.NewReader(body))
	if resp, err := l.base.RoundTrip(r); err == nil {
		_ = resp.Body.Close() // the response is not needed
	}
}
