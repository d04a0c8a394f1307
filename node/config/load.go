package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"sort"
	"strings"

	"github.com/knadh/koanf/providers/env/v2"
	"github.com/knadh/koanf/providers/posflag"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"
)

// This file reads the three sources of settings, and merges them. Each source becomes a layer: a map from the names of
// settings to their values as text. A setting takes its value from the first layer that has it, in the order flags,
// environment, file, and otherwise from its default. An empty value counts as set.
//
// No step stops at a problem. Each returns what it could read, so that the operator sees all problems together.

// EnvPrefix begins the name of every environment variable that Tiercel reads.
const EnvPrefix = "TIERCEL_"

// configFlag names the YAML file. It is a flag and a variable, but cannot itself be in the file.
const configFlag = "config"

// maxFileBytes limits the YAML file. Settings are few and short, so a larger file is the wrong one.
const maxFileBytes = 1 << 20

// clientVariables are the environment variables of the client commands, by the names of their flags. They may be set in
// the shell that starts a server, so they are not reported as unknown. The clients' TIERCEL_TLS_CA, TIERCEL_TLS_CERT
// and TIERCEL_TLS_KEY are not listed, because a server has settings of the same names, and reads them as its own.
var clientVariables = map[string]bool{
	"server": true, "tenant": true, "output": true, "token": true, "token-file": true, "no-spread": true,
}

// discoverySettings configured discovery through etcd and Consul, which no longer exists. Every source still recognizes
// them, so that the error can name the replacement instead of calling them unknown.
var discoverySettings = []string{"discovery", "discovery-address", "discovery-name", "bootstrap"}

// Problems is everything that is wrong with a configuration, in a stable order.
type Problems []error

// Error lists the problems, one on each line.
func (p Problems) Error() string {
	if len(p) == 1 {
		return p[0].Error()
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%d problems in the configuration:", len(p))
	for _, err := range p {
		b.WriteString("\n  - " + err.Error())
	}
	return b.String()
}

// A layer holds the settings of one source. It has no entry for a setting that the source does not mention.
type layer struct {
	values *koanf.Koanf
	// source returns where a setting of this layer was written, for messages: its flag, its variable or the file.
	source func(name string) string
}

func newLayer(source func(name string) string) layer {
	return layer{values: koanf.New("."), source: source} // "." would separate nested keys, but no name has one
}

// AddFlags adds one flag for each setting, and --config.
func AddFlags(flags *pflag.FlagSet) {
	for _, name := range discoverySettings {
		flags.String(name, "", "removed; use DNS names in --join")
		flags.Lookup(name).Hidden = true
	}
	flags.Lookup("bootstrap").NoOptDefVal = "true" // it was a boolean flag, and must not take the next argument

	// Numbers and durations are string flags, too. With typed flags, the flag parser would stop at the first invalid
	// value, and the operator would not see the other problems.
	for _, s := range settings {
		switch {
		case s.boolean:
			flags.Bool(s.name, s.defaultText == "true", s.usage)
		case s.list:
			flags.StringArray(s.name, nil, s.usage) // unlike StringSlice, it does not split an item at its commas
		default:
			flags.String(s.name, s.defaultText, s.usage)
		}
	}
	flags.String(configFlag, "", "YAML `FILE` with any of these settings by the same names")
}

// Load returns the configuration that results from the parsed flags, from environ (as os.Environ returns it), and from
// the file that --config or TIERCEL_CONFIG names. It also reads the data directory, but changes nothing there.
//
// The error is of the type Problems. Even then the valid settings are returned, so that the caller can also check
// the files that they name.
func Load(flags *pflag.FlagSet, environ []string) (Server, error) {
	layers, problems := loadLayers(flags, environ)
	var s Server
	problems = append(problems, parseAll(&s, layers)...)

	// The data directory remembers that a node was managed, or has had credentials. Both hold even if the setting has
	// been removed since, and the checks below depend on them.
	applyManaged(&s, layers)
	findPastCredentials(&s)

	// A managed node rejects --tls-ca. But the client commands read TIERCEL_TLS_CA, too, and need it to trust that very
	// node, so the variable is often set in the same shell. Ignore it; the flag and the key in the file remain errors.
	_, tlsCASource := (&setting{name: "tls-ca"}).find(layers)
	tlsCAIsFromEnv := tlsCASource == EnvName("tls-ca")
	if s.Managed() && tlsCAIsFromEnv {
		s.TLSCA = ""
	}

	// The rules that involve several settings.
	problems = append(problems, checkManaged(&s)...)
	problems = append(problems, checkAddresses(&s)...)
	problems = append(problems, checkAccess(&s)...)
	problems = append(problems, checkHub(&s)...)
	problems = append(problems, rejectDiscovery(layers)...)
	if len(problems) > 0 {
		return s, problems
	}
	return s, nil // an empty Problems would be an error that is not nil
}

// loadLayers reads all sources, and returns their layers in the order of precedence.
func loadLayers(flags *pflag.FlagSet, environ []string) ([]layer, Problems) {
	flagLayer, flagProblems := loadFlags(flags)
	envLayer, envProblems := loadEnviron(environ)
	// Unlike an empty setting, an empty --config does not override the variable.
	path := cmp.Or(flagLayer.values.String(configFlag), envLayer.values.String(configFlag))
	fileLayer, fileProblems := loadFile(path)
	return []layer{flagLayer, envLayer, fileLayer}, slices.Concat(flagProblems, envProblems, fileProblems)
}

// find returns a setting's value and its source, from the first layer that has the setting, or else its default.
func (set *setting) find(layers []layer) (value, source string) {
	for _, l := range layers {
		if l.values.Exists(set.name) {
			return l.values.String(set.name), l.source(set.name)
		}
	}
	return set.defaultText, "default"
}

// parseAll stores the value of each setting in s. A value that a stronger layer overrides is not validated.
func parseAll(s *Server, layers []layer) Problems {
	var problems Problems
	for _, set := range settings {
		value, source := set.find(layers)
		if err := set.parse(s, value); err != nil {
			problems = append(problems, fmt.Errorf("%s (%s): %w", set.name, source, err))
		}
	}
	return problems
}

// rejectDiscovery returns an error for each place in which one of discoverySettings is set.
func rejectDiscovery(layers []layer) (problems Problems) {
	for _, name := range discoverySettings {
		for _, l := range layers {
			if l.values.Exists(name) {
				problems = append(problems, fmt.Errorf("%s (%s): discovery was removed; use DNS names in --join, "+
					"such as --join tiercel.example.com:8892. A name may stand for several nodes",
					name, l.source(name)))
			}
		}
	}
	return problems
}

// loadFlags returns the layer of the flags that are on the command line. It leaves out the others, because their
// defaults would override the environment and the file.
func loadFlags(flags *pflag.FlagSet) (layer, Problems) {
	l := newLayer(func(name string) string { return "--" + name })
	provider := posflag.ProviderWithFlag(flags, ".", nil, func(f *pflag.Flag) (string, any) {
		if !f.Changed {
			return "", nil // koanf skips an empty key
		}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			return f.Name, strings.Join(list.GetSlice(), listSeparator)
		}
		return f.Name, f.Value.String()
	})
	if err := l.values.Load(provider, nil); err != nil {
		return l, Problems{err}
	}
	return l, nil
}

// EnvName returns the environment variable of a setting: TIERCEL_DATA_DIR for data-dir.
func EnvName(key string) string {
	return EnvPrefix + strings.ToUpper(strings.ReplaceAll(key, "-", "_"))
}

// loadEnviron returns the layer of the environment. A variable that begins with EnvPrefix and has no known purpose is a
// problem, because it is probably a misspelled setting.
func loadEnviron(environ []string) (layer, Problems) {
	l := newLayer(EnvName)
	known := slices.Concat(settingNames(), discoverySettings, []string{configFlag})
	var problems Problems

	toSetting := func(variable, value string) (string, any) {
		key := strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(variable, EnvPrefix)), "_", "-")
		// Other spellings, such as TIERCEL_data_dir, give the same key. Accept only the exact one, so that two
		// variables never compete for a setting.
		if slices.Contains(known, key) && variable == EnvName(key) {
			return key, value
		}
		if !clientVariables[key] && !isServiceLink(variable, value) {
			problems = append(problems, fmt.Errorf("environment: unknown variable %s%s", variable,
				suggest(key, settingNames(), EnvName)))
		}
		return "", nil // koanf skips an empty key
	}
	provider := env.Provider(".", env.Opt{
		Prefix:        EnvPrefix,
		EnvironFunc:   func() []string { return environ },
		TransformFunc: toSetting,
	})
	if err := l.values.Load(provider, nil); err != nil {
		problems = append(problems, fmt.Errorf("environment: %w", err))
	}

	// The order of the environment is arbitrary, and that of the problems must be stable.
	sort.Slice(problems, func(i, j int) bool { return problems[i].Error() < problems[j].Error() })
	return l, problems
}

// serviceLinkName matches names such as TIERCEL_SERVICE_HOST, TIERCEL_SERVICE_PORT_S3 and TIERCEL_PORT_8880_TCP_ADDR.
var serviceLinkName = regexp.MustCompile(`_SERVICE_HOST$|_SERVICE_PORT(_|$)|_PORT_[0-9]+_(TCP|UDP|SCTP)(_|$)`)

// isServiceLink reports whether Kubernetes has set a variable. It describes each service in the environment of the pods
// of its namespace, so a service whose name begins with "tiercel" would otherwise keep every node from starting.
func isServiceLink(name, value string) bool {
	// Kubernetes also sets TIERCEL_PORT=tcp://…. Only the value tells that from an operator's TIERCEL_PORT=8880, which
	// must be reported.
	isPortURL := strings.HasSuffix(name, "_PORT") && strings.Contains(value, "://")
	return serviceLinkName.MatchString(name) || isPortURL
}

// loadFile returns the layer of a YAML file. The layer is empty if path is, or if the file as a whole is unusable.
func loadFile(path string) (layer, Problems) {
	l := newLayer(func(string) string { return path })
	if path == "" {
		return l, nil
	}
	entries, err := readYAMLMap(path)
	if err != nil {
		return l, Problems{fmt.Errorf("config: %w", err)}
	}

	var problems Problems
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		text, ok := settingText(key, entries[key])
		isKnown := slices.Contains(settingNames(), key) || slices.Contains(discoverySettings, key)
		switch {
		case !isKnown:
			problems = append(problems,
				fmt.Errorf("%s: unknown key %q%s", path, key, suggest(key, settingNames(), nil)))
		case !ok:
			problems = append(problems,
				fmt.Errorf("%s (%s): must be one plain value; separate items with commas, \"\" is none", key, path))
		default:
			if err := l.values.Set(key, text); err != nil {
				problems = append(problems, fmt.Errorf("%s (%s): %w", key, path, err))
			}
		}
	}
	return l, problems
}

// readYAMLMap returns the top-level entries of a YAML file. An empty file has none.
//
// The values stay YAML nodes, which keep the literal text. Decoding them into Go values would turn a rack named 010
// into the number 8.
func readYAMLMap(path string) (map[string]yaml.Node, error) {
	if err := checkFile(path); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	var doc yaml.Node
	if err := yaml.Unmarshal(data, &doc); err != nil {
		return nil, fmt.Errorf("%s cannot be read as YAML; each line must be \"key: value\": %w", path, err)
	}
	// Decode would also reject these documents, but with a message about Go types.
	if found := describeUnlessMap(doc); found != "" {
		return nil, fmt.Errorf("%s is not a YAML map of settings but %s; write one setting a line, as in \"http: "+
			"127.0.0.1:8880\"", path, found)
	}
	var entries map[string]yaml.Node
	if err := doc.Decode(&entries); err != nil { // for example, a key occurs twice
		return nil, fmt.Errorf("the settings of %s cannot be parsed; write each once, as \"key: value\": %w", path, err)
	}
	return entries, nil
}

// checkFile returns an error unless path is a regular file of at most maxFileBytes. Reading a pipe or a device might
// never end.
func checkFile(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("there is no file %s", path)
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file", path)
	case info.Size() > maxFileBytes:
		return fmt.Errorf("%s has %s; at most %s are read", path, FormatBytes(info.Size()), FormatBytes(maxFileBytes))
	}
	return nil
}

// describeUnlessMap says what a document is instead of a map. It returns "" for a map and for an empty document.
func describeUnlessMap(doc yaml.Node) string {
	if len(doc.Content) == 0 {
		return ""
	}
	switch top := doc.Content[0]; {
	case top.Kind == yaml.SequenceNode:
		return "a list"
	case isPlainValue(top):
		return "one plain value"
	}
	return ""
}

// settingText returns a YAML value as the text that the setting's environment variable would have. ok is false unless
// it is one plain value, or a list of them for a setting that is a list.
func settingText(key string, value yaml.Node) (text string, ok bool) {
	if value.Kind == yaml.SequenceNode {
		var items []string
		if err := value.Decode(&items); err == nil {
			takesList := slices.ContainsFunc(settings, func(s setting) bool { return s.name == key && s.list })
			return strings.Join(items, listSeparator), takesList
		}
	}
	if value.Kind == yaml.AliasNode { // *name, which repeats the value that is marked &name
		value = *value.Alias
	}
	return value.Value, isPlainValue(&value)
}

// isPlainValue reports whether a node is a scalar other than null. A key without a value is null, so it is an error
// and not an empty text.
func isPlainValue(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.ShortTag() != "!!null"
}

// DataDirOf returns the data directory that a node's YAML file names. It ignores flags, the environment and the
// default, so a file without data-dir is an error.
func DataDirOf(path string) (dir string, err error) {
	file, problems := loadFile(path)
	if len(problems) > 0 {
		return "", problems
	}
	if err := parseDir(&dir, file.values.String("data-dir")); err != nil {
		return "", fmt.Errorf("data-dir (%s): %w", path, err)
	}
	return dir, nil
}

// DisksOf returns the absolute paths of the disks that a node's YAML file names. It too reads only the file.
func DisksOf(path string) (paths []string, err error) {
	file, problems := loadFile(path)
	if len(problems) > 0 {
		return nil, problems
	}
	s := Server{DataDir: file.values.String("data-dir")} // parseDisks checks each path against it
	if err := parseDisks(&s, file.values.String("disk")); err != nil {
		return nil, fmt.Errorf("disk (%s): %w", path, err)
	}
	for _, d := range s.Disks {
		paths = append(paths, d.Path)
	}
	return paths, nil
}
