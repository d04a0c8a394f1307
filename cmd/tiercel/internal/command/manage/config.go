package manage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"tiercel/cluster/license"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/node/config"
)

func configCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "config",
		Short: "Show the configuration of the cluster and change it",
		Long: `Shows the configuration of the cluster, as 'tiercel config show' does. It applies to all
nodes, is kept in the log, and can be changed while they run: 'config keys' lists the keys,
'config show KEY' reads one value, 'config set' changes some. The version is the index in the log
of the last change.

The configuration of one node is separate. It comes from the flags of 'tiercel server', the
environment (TIERCEL_…) and a YAML file, which 'config example' prints with comments.

Changes are recorded in the audit log of the node that received
them (audit/audit.log in its data directory). Run 'tiercel security audit --action config' to
see them, and 'tiercel security audit --help' for more about that log.`,
		Example: "  tiercel config\n  tiercel config keys\n  tiercel config show placement.weights.latency\n" +
			"  tiercel config set background_bytes_per_second=100MiB/s rebalance.automatic=false",
	}, showConfig, showConfigCommand(), setConfigCommand(), configKeysCommand(),
		configExampleCommand())
}

func showConfigCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:     "show [KEY]",
		Aliases: []string{"get"},
		Short:   "Show the configuration, or the exact value of one KEY",
		Long: `Prints the exact value of one KEY, for scripts, or without a KEY all of them. A note marks
values that have no effect at the current licence level; for one KEY it goes to standard
error. 'tiercel config keys' lists the keys.`,
		Example:           "  tiercel config show\n  tiercel config show disk.warn_used_share",
		ValidArgsFunction: completeConfigKeys(""),
	}, showConfig)
}

// showConfig prints all keys, or the value of one.
func showConfig(c *cli.Call) error {
	key := c.Arg()
	now, err := c.Conn.Config(c.KeepRaw())
	if err != nil || key == "" {
		return printConfig(c, now, err)
	}
	values, idle, err := settingsOf(now, c.Raw)
	if err != nil {
		return err
	}
	value, known := values[key]
	if !known {
		return cli.Usagef("there is no key %q%s", key, nearSettings(key, slices.Sorted(maps.Keys(values))))
	}
	if why := idle[key]; why != "" { // on standard error, so that scripts get only the value
		fmt.Fprintf(c.Stderr, "note: %s is %v and has no effect: %s\n", key, value, why)
	}
	return c.Result(map[string]any{key: value}, nil, "%v\n", value)
}

// nearSettings returns the hint for an unknown key: the keys that begin or end with it, or else the nearest key, or
// else how to list them.
func nearSettings(key string, known []string) string {
	var near []string
	for _, k := range known {
		if strings.HasPrefix(k, key) || strings.HasSuffix(k, "."+key) {
			near = append(near, k)
		}
	}
	if one := config.Nearest(key, known); len(near) == 0 && one != "" {
		near = []string{one}
	}
	if len(near) == 0 {
		return "; 'tiercel config keys' lists them"
	}
	return "; did you mean " + strings.Join(near, " or ") + "?"
}

// settingsOf returns the values of a configuration by their full names. idle has the keys that have no effect at the
// current licence level, each with the reason. The values come from the raw answer, because a newer server has settings
// that api.Config lacks.
func settingsOf(now api.Config, answer json.RawMessage) (values map[string]any, idle map[string]string, err error) {
	if values, err = flatten(answer); err != nil {
		return nil, nil, err
	}
	delete(values, "without_effect") // no setting
	idle = make(map[string]string)
	for _, w := range now.WithoutEffect {
		idle[w.Key] = fmt.Sprintf("%s needs the licence level %s, and this cluster has %s",
			license.Feature(w.Feature).Title(), w.Level, w.Current)
	}
	return values, idle, nil
}

func printConfig(c *cli.Call, now api.Config, err error) error {
	if err != nil || c.JSON {
		return c.ShowRaw(err, nil)
	}
	values, idle, err := settingsOf(now, c.Raw)
	if err != nil {
		return err
	}
	t := tabwriter.NewWriter(c, 0, 0, 2, ' ', 0)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value := humanValue(key, values[key])
		if why := idle[key]; why != "" {
			value += " (no effect: " + why + ")"
		}
		fmt.Fprintf(t, "%s\t%s\n", key, value)
	}
	return t.Flush()
}

// flatten names each value of a document by its path: placement.weights.latency.
// Numbers stay as they were written.
func flatten(doc json.RawMessage) (map[string]any, error) {
	dec := json.NewDecoder(bytes.NewReader(doc))
	dec.UseNumber()
	var tree map[string]any
	if err := dec.Decode(&tree); err != nil {
		return nil, fmt.Errorf("the response cannot be read; is this a Tiercel server? %w", err)
	}
	out := map[string]any{}
	var walk func(prefix string, branch map[string]any)
	walk = func(prefix string, branch map[string]any) {
		for name, value := range branch {
			if below, ok := value.(map[string]any); ok {
				walk(prefix+name+".", below)
			} else {
				out[prefix+name] = value
			}
		}
	}
	walk("", tree)
	return out, nil
}

func isRate(key string) bool { return strings.HasSuffix(key, "_bytes_per_second") }
func isSize(key string) bool { return strings.HasSuffix(key, "_bytes") }

func humanValue(key string, value any) string {
	n, isNumber := value.(json.Number)
	bytes, err := n.Int64()
	switch {
	case !isNumber || err != nil:
	case isRate(key) && bytes == 0 && strings.HasPrefix(key, "scrub"):
		return "0 (no automatic scrub)"
	case isRate(key) && bytes == 0:
		return "0 (no limit)"
	case isRate(key):
		return cli.Bytes(bytes) + "/s"
	case isSize(key):
		return cli.Bytes(bytes)
	}
	return fmt.Sprint(value)
}
