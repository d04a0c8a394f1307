package manage

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/node/config"
)

func setConfigCommand() *cli.Command {
	var version uint64
	cmd := cli.Client(&cli.Command{
		Use:   "set KEY=VALUE…",
		Short: "Change the configuration",
		Long: `Changes the keys atomically, and reports all invalid values together. Sizes and rates may
be written as 64MiB and 50MiB/s, and seconds as 12h or 7d. The word default resets a key.
'tiercel config keys' lists the keys, what they mean, and their defaults. Setting a value
that the licence does not allow is refused, even if the key has it already.

The change is refused if another change happens at the same moment. With --if-version it is
also refused if the configuration has changed since 'tiercel config show' printed that
version (the index in the log of the last change).`,
		Example: `  tiercel config set scrub_bytes_per_second=20MiB/s
  tiercel config set placement.weights.io_load=0.1 placement.weights.latency=0.2
  tiercel config set disk.warn_used_share=default
  tiercel config set --if-version 1234 rebalance.automatic=false`,
		ValidArgsFunction: completeConfigKeys("="),
	}, func(c *cli.Call) error {
		const hint = "'tiercel config keys' lists the keys; see 'tiercel config set --help'."
		patch, err := patchOf(c.Args)
		if err != nil {
			return &cli.UsageError{Err: err, Hint: hint}
		}
		// Every change is conditional on a version. Without the flag, that is the current one.
		if !c.Changed("if-version") {
			now, err := c.Conn.Config(c.Context())
			if err != nil && model.CodeOf(err) != model.CodeNotFound { // not found: there is no version yet
				return err
			}
			version = now.Version
		}
		now, err := c.Conn.SetConfig(c.KeepRaw(), version, patch)
		if model.CodeOf(err) == model.CodeInvalidArgument {
			return &cli.UsageError{Err: fmt.Errorf("%s", tiercel.Message(err)), Hint: hint}
		}
		return printConfig(c, now, err)
	})
	cmd.Flags().Uint64Var(&version, "if-version", 0, "only if the configuration is still at version `N`")
	return cmd
}

// patchOf makes a JSON merge patch of KEY=VALUE arguments. The error lists all problems. Unknown keys alone are not an
// error, because the server may be newer and know them.
func patchOf(args []string) (api.ConfigChange, error) {
	patch := api.ConfigChange{}
	given := map[string]bool{}
	var problems, unknown []string
	known := settings.All()
	for _, arg := range args {
		key, text, ok := strings.Cut(arg, "=")
		if !ok || key == "" {
			problems = append(problems, fmt.Sprintf("%q is not KEY=VALUE", arg))
			continue
		}
		if given[key] {
			problems = append(problems, key+" is given twice")
			continue
		}
		given[key] = true
		at := slices.IndexFunc(known, func(f settings.Setting) bool { return f.Key == key })
		if at < 0 && key != "version" {
			unknown = append(unknown, fmt.Sprintf("there is no key %q%s", key, nearSettings(key, configKeys(known))))
		}
		value := any(text)
		err := error(nil)
		switch {
		case key == "version":
			err = fmt.Errorf("version is set by the cluster; use --if-version to require one")
		case at >= 0 && text == "default":
			value = known[at].Default
		case at >= 0:
			value, err = settingValue(known[at], text)
		default:
			// This program does not know the key's type, so it guesses from the text. The server checks the value.
			value = anyValue(text)
		}
		if err == nil {
			err = setLeaf(patch, key, value)
		}
		if err != nil {
			problems = append(problems, err.Error())
		}
	}
	if len(problems) == 0 {
		return patch, nil
	}
	// The server will not see this patch, so the unknown keys are reported here, with the other problems.
	return nil, joinProblems(append(problems, unknown...))
}

func joinProblems(problems []string) error {
	if len(problems) == 1 {
		return errors.New(problems[0])
	}
	return fmt.Errorf("%d problems, nothing was changed: %s", len(problems), strings.Join(problems, "; "))
}

// setLeaf sets the leaf that key names in a tree of objects.
func setLeaf(patch map[string]any, key string, value any) error {
	at := patch
	names := strings.Split(key, ".")
	for _, name := range names[:len(names)-1] {
		below, ok := at[name].(map[string]any)
		if !ok {
			if at[name] != nil {
				return fmt.Errorf("%s and a key above it cannot both be set", key)
			}
			below = map[string]any{}
			at[name] = below
		}
		at = below
	}
	leaf := names[len(names)-1]
	if at[leaf] != nil {
		return fmt.Errorf("%s and a key below it cannot both be set", key)
	}
	at[leaf] = value
	return nil
}

// settingValue parses a value by the kind of its setting. The server checks it against the other settings.
func settingValue(f settings.Setting, text string) (any, error) {
	switch f.Kind {
	case settings.Flag:
		if text != "true" && text != "false" {
			return nil, fmt.Errorf("%s: %q is neither true nor false", f.Key, text)
		}
		return text == "true", nil
	case settings.Share:
		n, isNumber := anyValue(text).(json.Number)
		if share, err := n.Float64(); !isNumber || err != nil || share < 0 || share > 1 {
			return nil, fmt.Errorf("%s: %q is not a number from 0 to 1", f.Key, text)
		}
		return n, nil
	}
	read := parseCount
	switch {
	case isRate(f.Key):
		read = config.ParseRate
	case isSize(f.Key):
		read = config.ParseBytes
	case strings.HasSuffix(f.Key, "_seconds"):
		read = parseSeconds
	}
	n, err := read(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Key, err)
	}
	return n, nil
}

func parseCount(text string) (int64, error) {
	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return 0, fmt.Errorf("%q is not a whole number", text)
	}
	return int64(n), nil
}

func parseSeconds(text string) (int64, error) {
	if n, err := parseCount(text); err == nil {
		return n, nil
	}
	span, ok := cli.ParseSpan(text)
	if !ok || span < 0 || span%time.Second != 0 {
		return 0, fmt.Errorf("%q is not a duration; write whole seconds, or for example 90m, 12h or 7d", text)
	}
	return int64(span / time.Second), nil
}

// anyValue is a text as the JSON value that it looks like.
func anyValue(text string) any {
	if text == "true" || text == "false" {
		return text == "true"
	}
	// ParseFloat alone would accept NaN, Inf and hexadecimal forms, which are no JSON numbers.
	if _, err := strconv.ParseFloat(text, 64); err == nil && json.Valid([]byte(text)) {
		return json.Number(text)
	}
	return text
}

func configKeys(fields []settings.Setting) (keys []string) {
	for _, f := range fields {
		keys = append(keys, f.Key)
	}
	return keys
}

// defaultOf is a default as a person reads it, in the form that can be set.
func defaultOf(f settings.Setting) string {
	if n, ok := f.Default.(uint64); ok {
		return humanValue(f.Key, json.Number(fmt.Sprint(n)))
	}
	return fmt.Sprint(f.Default)
}
