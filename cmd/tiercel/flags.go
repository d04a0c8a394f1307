package main

import (
	"encoding/json"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/config"
)

const defaultServer = "http://127.0.0.1:8880"

// maxJobs bounds parallel transfers: each has a connection and a buffer.
const maxJobs = 1024

// staleTimeout is how long a read waits for a master unless --timeout is given. A failover takes a few seconds.
const staleTimeout = 10 * time.Second

// remote holds the flags of every command that calls a server.
type remote struct {
	options                tiercel.Options // of conn
	server, tenant, output string
	access                 clientAccess
	timeout                time.Duration
	quiet, allowStale      bool
	jobs                   int

	conn *tiercel.Client // made from the flags by clientCommand
	raw  json.RawMessage // an answer as the server sent it; see keepRaw
}

func (r *remote) addTo(flags *pflag.FlagSet) {
	flags.StringVar(&r.server, "server", defaultServer,
		"`URL` of a node, or a comma-separated list of nodes to fail over between; "+
			"also TIERCEL_SERVER")
	flags.StringVar(&r.tenant, "tenant", "",
		"`TENANT` whose files to use (default: the server's); also TIERCEL_TENANT")
	flags.Lookup("tenant").Hidden = true // see aboutFiles
	r.access.addTo(flags)
	addOutput(flags, &r.output)
	flags.DurationVar(&r.timeout, "timeout", tiercel.DefaultTimeout,
		"give up on a file or call after this `DURATION` without progress, retries included")
	flags.BoolVar(&r.allowStale, "allow-stale", false,
		"read from a node that has no master, with a warning; its data may be out of date")
	flags.BoolVarP(&r.quiet, "quiet", "q", false, "suppress progress and notes")
}

// aboutFiles enables --tenant for a command that works on a tenant's files. Other commands refuse the flag and ignore
// TIERCEL_TENANT.
func aboutFiles(flags *pflag.FlagSet) { flags.Lookup("tenant").Hidden = false }

// addJobs adds --jobs to a command that works in parallel.
func addJobs(flags *pflag.FlagSet) {
	flags.IntP("jobs", "j", 16, "how many files at a time, `N` from 1 to 1024")
}

// clientWords translates client options and API terms in error messages into flags.
var clientWords = strings.NewReplacer(
	"in Options.Server", "with --server", "Options.Server", "--server", "Options.Timeout", "--timeout",
	"in Options.Authorities", "with --tls-ca", "Options.Certificate", "--tls-cert and --tls-key",
	"in Options.Token", "with --token, or in TIERCEL_TOKEN", "of Options.Token",
	"of --token (or TIERCEL_TOKEN)", "Options.Token", "--token, or TIERCEL_TOKEN",
	"Options.AllowStale", "--allow-stale", "look with List", "look with tiercel ls",
	"/cluster/workers lists them", "'tiercel workers' lists them",
	"/cluster/jobs lists them", "'tiercel jobs' lists them",
	"leave X-Tenant-ID out", "leave --tenant (or TIERCEL_TENANT) out",
)

// clientOptions validates the flags and returns the options for a client.
func (a *app) clientOptions(c *command, r *remote) (tiercel.Options, error) {
	a.fromEnvironment(c, map[string]*string{"server": &r.server, "tenant": &r.tenant, "output": &r.output})
	if err := config.UnknownVariables(a.environ); err != nil {
		return tiercel.Options{}, &usageError{err: err}
	}
	if err := checkOutput(r.output); err != nil {
		return tiercel.Options{}, err
	}
	if tenant := c.Flags().Lookup("tenant"); tenant != nil && tenant.Changed && tenant.Hidden {
		return tiercel.Options{}, usagef(
			"--tenant chooses whose files are meant, and '%s' is not about the files of one tenant; leave it out%s",
			c.CommandPath(), tenantElsewhere(c))
	}
	if r.timeout <= 0 {
		return tiercel.Options{}, usagef("--timeout %s must be greater than zero", r.timeout)
	}
	if jobs, absent := c.Flags().GetInt("jobs"); absent == nil {
		if r.jobs = jobs; jobs < 1 || jobs > maxJobs {
			return tiercel.Options{}, usagef("--jobs %d is not between 1 and %d", jobs, maxJobs)
		}
	}
	o := tiercel.Options{
		Server: r.server, Learn: true, Tenant: r.tenant, Timeout: r.timeout, Conns: r.jobs, UserAgent: "tiercel-cli",
		Words: clientWords, AllowStale: r.allowStale, OnStale: func(text string) { a.printError("warning: " + text) },
	}
	if !c.Flags().Changed("timeout") {
		o.StaleTimeout = staleTimeout
	}
	if !r.quiet {
		o.OnRetry = (&retryNote{a: a}).note
	}
	if err := a.readAccess(c, &r.access, &o); err != nil {
		return o, err
	}
	if o.Token != "" && !r.quiet && inClear(o.Server) {
		a.printError("warning: the token goes to " + o.Server +
			" without TLS, and others on the way can read it; use https:// (see 'tiercel certs --help')")
	}
	return o, nil
}

// tenantElsewhere returns a hint for a command that takes the tenant as an argument, or "".
func tenantElsewhere(c *command) string {
	switch {
	case c.Name() == "quota":
		return ", or see 'tiercel quota list TENANT'"
	case strings.Contains(c.Use, "TENANT"):
		return ", and give TENANT without it"
	}
	return ""
}

func newClient(o tiercel.Options) (*tiercel.Client, error) {
	made, err := tiercel.New(o)
	if err != nil {
		return nil, usagef("%s", tiercel.Message(err))
	}
	return made, nil
}

// inClear reports whether traffic to any of the servers leaves this machine unencrypted.
func inClear(servers string) bool {
	return slices.ContainsFunc(strings.Split(servers, ","), func(server string) bool {
		return oneInClear(strings.TrimSpace(server))
	})
}

func oneInClear(server string) bool {
	if !strings.Contains(server, "://") {
		server = "http://" + server
	}
	u, err := url.Parse(server)
	if err != nil || u.Scheme != "http" {
		return false
	}
	ip := net.ParseIP(u.Hostname())
	return u.Hostname() != "localhost" && !ip.IsLoopback()
}

func parseTier(text string) (model.Tier, error) {
	if text == "" {
		return model.TierUnset, nil
	}
	if tier, ok := model.ParseTier(text); ok {
		return tier, nil
	}
	return 0, usagef("--tier %q is not 1 (critical), 2 (important) or 3 (rebuildable)", text)
}

const day = 24 * time.Hour

// parseSpan reads a positive length of time, such as 90s, 12h or 30d.
func parseSpan(text string) (time.Duration, bool) {
	if days, ok := strings.CutSuffix(text, "d"); ok {
		n, err := strconv.ParseUint(days, 10, 16)
		return time.Duration(n) * day, err == nil && n > 0
	}
	span, err := time.ParseDuration(text)
	return span, err == nil && span > 0
}
