package cli

import (
	"context"
	"iter"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/internal/trust/certs"
	"tiercel/node/config"
)

// staleTimeout is how long a read waits for a master unless --timeout is given. A failover takes a few seconds.
const staleTimeout = 10 * time.Second

// clientWords translates client options and API terms in error messages into flags. It has pairs for
// strings.NewReplacer, which tries them in order.
var clientWords = []string{
	"in Options.Server", "with --server", "Options.Server", "--server", "Options.Timeout", "--timeout",
	"in Options.Authorities", "with --tls-ca", "Options.Certificate", "--tls-cert and --tls-key",
	"in Options.Token", "with --token, or in TIERCEL_TOKEN", "of Options.Token",
	"of --token (or TIERCEL_TOKEN)", "Options.Token", "--token, or TIERCEL_TOKEN",
	"Options.AllowStale", "--allow-stale", "look with List", "look with tiercel ls",
	"/cluster/workers lists them", "'tiercel workers' lists them",
	"/cluster/jobs lists them", "'tiercel jobs' lists them",
	"ask for overwrite", "add --overwrite",
	"leave X-Tenant-ID out", "leave --tenant (or TIERCEL_TENANT) out",
}

// writeWords replaces the advice for reads in a command that writes.
var writeWords = []string{
	"use another node, or accept stale data with Options.AllowStale",
	"writes need a master, and 'tiercel status' says why there is none",
}

// connect validates the client's flags, and sets c.Options and c.Conn.
func (c *Call) connect() (err error) {
	// A mistyped variable, such as one for the tenant or the server, would otherwise be ignored without a word.
	if err := config.UnknownVariables(c.Environ); err != nil {
		return Usage(err)
	}
	// All client commands have --tenant and --allow-stale. Whether a flag is hidden says whether it applies to the
	// command; see Tenant and Writes.
	if tenant := c.Flags().Lookup("tenant"); tenant.Changed && tenant.Hidden {
		return Usagef("'%s' does not work on the files of one tenant; omit --tenant%s", c.cmd.CommandPath(),
			tenantElsewhere(c.cmd))
	}
	timeout, _ := c.Flags().GetDuration("timeout")
	if timeout <= 0 {
		return Usagef("--timeout %s must be greater than zero", timeout)
	}
	words := clientWords
	if c.Flags().Lookup("allow-stale").Hidden {
		words = slices.Concat(writeWords, words)
	}
	// Learn lets the client discover the other nodes, so that a long command survives the failure of --server.
	o := tiercel.Options{
		Server: c.setting("server"), Tenant: c.setting("tenant"), Token: c.setting("token"), Learn: true,
		Timeout: timeout, Conns: c.Jobs, UserAgent: "tiercel-cli", Words: strings.NewReplacer(words...),
		OnStale: func(text string) { c.Note("warning: " + text) },
	}
	o.AllowStale, _ = c.Flags().GetBool("allow-stale")
	if o.NoSpread, err = strconv.ParseBool(c.setting("no-spread")); err != nil {
		return Usagef("TIERCEL_NO_SPREAD must be true or false")
	}
	if !c.Changed("timeout") {
		o.StaleTimeout = staleTimeout
	}
	if !c.Quiet {
		o.OnRetry = c.retryNotes()
	}
	if err := c.readCertificates(&o); err != nil {
		return err
	}
	// This may replace o.Server. It must precede findToken, which chooses the saved login or local token by the server.
	if err := c.useLocalNode(&o); err != nil {
		return err
	}
	if err := c.findToken(&o); err != nil {
		return err
	}
	c.Options = o
	c.Conn, err = NewClient(o)
	// login has no token yet, but sends the one that it obtains.
	sendsToken := o.Token != "" || o.TokenSource != nil || c.cmd.Name() == "login"
	if err == nil && sendsToken && !c.Quiet && inClear(o.Server) {
		c.Note("warning: the token goes to " + o.Server +
			" without TLS, and can be intercepted; use https:// and 'tiercel server --secure'")
	}
	return err
}

// readCertificates loads the files of the TLS flags into o.
func (c *Call) readCertificates(o *tiercel.Options) (err error) {
	if authority := c.setting("tls-ca"); authority != "" {
		if o.Authorities, err = certs.Authorities(authority); err != nil {
			return Usagef("--tls-ca: %s", tiercel.Message(err))
		}
	}
	pair := certs.Pair{Cert: c.setting("tls-cert"), Key: c.setting("tls-key")}
	if (pair.Cert == "") != (pair.Key == "") {
		return Usagef("--tls-cert and --tls-key: give both or none")
	}
	if pair.Cert != "" {
		if o.Certificate, err = certs.ReadPair(pair); err != nil {
			return Usagef("--tls-cert and --tls-key: %s", tiercel.Message(err))
		}
	}
	return nil
}

// KeepRaw returns the context for one request whose response is kept in c.Raw.
func (c *Call) KeepRaw() context.Context { return tiercel.KeepRaw(c.Context(), &c.Raw) }

// tenantElsewhere returns a hint for a command that takes the tenant as an argument, or "".
func tenantElsewhere(c *Command) string {
	switch {
	case c.Name() == "quota":
		return ", or see 'tiercel storage quota ls TENANT'"
	case strings.Contains(c.Use, "TENANT"):
		return ", and give TENANT as an argument"
	}
	return ""
}

// NewClient returns a client. Invalid options are a usage error.
func NewClient(o tiercel.Options) (*tiercel.Client, error) {
	made, err := tiercel.New(o)
	if err != nil {
		return nil, Usagef("%s", tiercel.Message(err))
	}
	return made, nil
}

// inClear reports whether traffic to any of the servers leaves this machine unencrypted.
func inClear(servers string) bool {
	return slices.ContainsFunc(strings.Split(servers, ","), func(server string) bool {
		if server = strings.TrimSpace(server); !strings.Contains(server, "://") {
			server = "http://" + server
		}
		u, err := url.Parse(server)
		return err == nil && u.Scheme == "http" && u.Hostname() != "localhost" &&
			!net.ParseIP(u.Hostname()).IsLoopback()
	})
}

// Collect returns all items of a listing. The result is never nil, so that it prints as a JSON list.
func Collect[T any](items iter.Seq2[T, error]) ([]T, error) {
	all := []T{}
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
	}
	return all, nil
}
