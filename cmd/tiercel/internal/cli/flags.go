package cli

import (
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/node/config"
)

// MaxJobs bounds parallel transfers: each has a connection and a buffer.
const MaxJobs = 1024

// addClientFlags adds the flags of every command that calls a server.
func addClientFlags(flags *pflag.FlagSet) {
	flags.String("server", "http://127.0.0.1:8880",
		"`URL` of a node, or a comma-separated list of nodes to fail over between; also TIERCEL_SERVER")
	flags.String("tenant", "", "`TENANT` whose files to use (default: the server's); also TIERCEL_TENANT")
	flags.Lookup("tenant").Hidden = true // see Tenant
	flags.String("token", "",
		"bearer `TOKEN`, visible to other local users; prefer TIERCEL_TOKEN, TIERCEL_TOKEN_FILE or 'tiercel login'")
	flags.String("tls-ca", "",
		"`FILE` with the CA of the server's certificate, PEM (default: the system's); also TIERCEL_TLS_CA")
	flags.String("tls-cert", "",
		"`FILE` with a client certificate, for servers that require one, PEM; also TIERCEL_TLS_CERT")
	flags.String("tls-key", "", "`FILE` with the key of --tls-cert, PEM; also TIERCEL_TLS_KEY")
	flags.Duration("timeout", tiercel.DefaultTimeout,
		"give up on a file or call after this `DURATION` without progress, retries included")
	flags.Bool("allow-stale", false, "read from a node that has no master, with a warning; its data may be out of date")
	flags.Bool("no-spread", false, "use only the nodes in --server, also for large transfers; also TIERCEL_NO_SPREAD")
	flags.BoolP("quiet", "q", false, "suppress progress and notes")
}

// AddJobs adds --jobs to a command that works in parallel.
func AddJobs(flags *pflag.FlagSet) {
	flags.IntP("jobs", "j", 16, "how many files at a time, `N` from 1 to 1024")
}

// readFlags reads and validates --output, --quiet and --jobs, if the command has them.
func (c *Call) readFlags() (err error) {
	output := c.setting("output")
	if c.Flags().Lookup("output") != nil && output != "table" && output != "json" {
		return Usagef("--output %q is neither table nor json", output)
	}
	c.JSON = output == "json"
	c.Quiet, _ = c.Flags().GetBool("quiet")
	// GetInt fails only if the command has no such flag.
	if jobs, absent := c.Flags().GetInt("jobs"); absent == nil {
		c.Jobs = jobs
		err = between("jobs", jobs, 1, MaxJobs)
	}
	return err
}

// setting returns the value of a flag, or "" if there is no such flag. In a command that calls a server, TIERCEL_<FLAG>
// replaces the default.
func (c *Call) setting(flag string) string {
	f := c.Flags().Lookup(flag)
	env := c.Variable(config.EnvName(flag))
	switch {
	case f == nil:
		return ""
	case env != "" && !f.Changed && c.Flags().Lookup("server") != nil:
		return env
	}
	return f.Value.String()
}

// between returns a usage error unless least <= value <= most.
func between(flag string, value, least, most int) error {
	if value < least || value > most {
		return Usagef("--%s %d is not between %d and %d", flag, value, least, most)
	}
	return nil
}

// ParseTier parses the value of --tier. An empty text leaves the tier unset.
func ParseTier(text string) (model.Tier, error) {
	if text == "" {
		return model.TierUnset, nil
	}
	if tier, ok := model.ParseTier(text); ok {
		return tier, nil
	}
	return 0, Usagef("--tier %q is not 1 (critical), 2 (important) or 3 (rebuildable)", text)
}

// Day is the unit d of ParseSpan.
const Day = 24 * time.Hour

// ParseSpan parses a length of time, such as 90s, 12h or 30d.
func ParseSpan(text string) (time.Duration, bool) {
	if days, ok := strings.CutSuffix(text, "d"); ok {
		// 16 bits keep the result within the range of a Duration.
		n, err := strconv.ParseUint(days, 10, 16)
		return time.Duration(n) * Day, err == nil
	}
	span, err := time.ParseDuration(text)
	return span, err == nil
}

// MayMeanMonths reports whether a span is a small number of minutes, such as 6m. Backup tools take that for months.
func MayMeanMonths(text string) bool {
	digits, isMinutes := strings.CutSuffix(text, "m")
	n, err := strconv.Atoi(digits)
	return isMinutes && err == nil && n > 0 && n <= 36
}

// ParseAge is ParseSpan for the time for which data is kept. It warns if the text may have been meant as months.
func (c *Call) ParseAge(text string) (time.Duration, bool) {
	if MayMeanMonths(text) {
		c.Notef("%s means minutes; for months, give days, such as 180d", text)
	}
	return ParseSpan(text)
}
