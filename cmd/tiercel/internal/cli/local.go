package cli

import (
	"errors"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/internal/trust/certs"
	"tiercel/node/config"
	"tiercel/node/localnode"
)

// useLocalNode completes o from a secured node of this machine, unless the user has chosen another server.
func (c *Call) useLocalNode(o *tiercel.Options) (err error) {
	if c.isOffline() {
		return nil
	}
	server := o.Server
	if !c.Changed("server") && server == c.Flags().Lookup("server").DefValue && c.Variable("TIERCEL_SERVER") == "" {
		server = ""
	}
	node, skipped := localnode.Find(c.Variable(config.EnvName("data-dir")), server)
	if server == "" && errors.Is(skipped, localnode.ErrStopped) { // the default server has no TLS
		return model.Errorf(model.CodeUnavailable, "", "%w", skipped)
	}
	if node == nil {
		c.localSkipped = skipped
		return nil
	}
	o.Server = node.Server
	c.localToken = node.Token
	if o.Authorities == nil && node.CA != "" {
		o.Authorities, err = certs.Authorities(node.CA)
	}
	return err
}

// explainLocal adds why the local node was not used to an error that using it might have avoided.
func (c *Call) explainLocal(err error) error {
	e, ok := errors.AsType[*model.Error](err)
	if ok && c.localSkipped != nil && c.Options.Token == "" && c.Options.TokenSource == nil &&
		(e.Code == model.CodeUnauthenticated || strings.Contains(e.Message, "use https://")) {
		e.Message += "; " + c.localSkipped.Error()
	}
	return err
}
