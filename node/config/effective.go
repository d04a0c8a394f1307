package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// Effective is one setting as a node would run with it.
type Effective struct {
	Name   string `json:"name"`
	Value  string `json:"value"`
	Source string `json:"source"` // --name, TIERCEL_NAME, the path of the file, or default
}

// Explain lists every setting with its value and where that comes from, in the order of the flags. It returns the same
// errors as Load.
func Explain(flags *pflag.FlagSet, environ []string) ([]Effective, error) {
	s, err := Load(flags, environ)
	if err != nil {
		return nil, err
	}
	layers, _ := loadLayers(flags, environ) // Load has reported any problems
	out := make([]Effective, 0, len(settings))
	for _, set := range settings {
		value, where := set.find(layers)
		switch address := s.listeners()[set.name]; {
		// Show the address in force, because applyManaged may have replaced the default.
		case address != nil && *address != "":
			value = *address
		case set.secret && value != "":
			value = "(hidden)"
		// The node requires credentials although no setting names any, so the reader must be told why.
		case set.name == "no-auth" && s.StaysClosed() && where == "default":
			where = "the data directory, which has had credentials"
		// A node is also managed without --secure: if its data directory was so before, or else if it has --join-token.
		case set.name == "secure" && !s.Secure && s.markedSecure:
			value = "true"
			where = "the data directory"
		case set.name == "secure" && !s.Secure && s.Managed():
			value = "true"
			where = "join-token"
		}
		out = append(out, Effective{set.name, value, where})
	}
	return out, nil
}

// WithFlagError combines err, from parsing the flags, with all other configuration problems, so that the user sees them
// together.
func WithFlagError(err error, flags *pflag.FlagSet, environ []string) error {
	_, more := Load(flags, environ)
	var others Problems
	if !errors.As(more, &others) {
		return err
	}
	return append(Problems{err}, others...)
}

// UnknownVariables returns an error for variables that look like typos of the client's variables. Others are ignored.
func UnknownVariables(environ []string) error {
	clientNames := slices.Sorted(maps.Keys(clientVariables))
	var problems Problems
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		bare, ours := strings.CutPrefix(name, EnvPrefix)
		key := strings.ReplaceAll(strings.ToLower(bare), "_", "-")
		forClient := clientVariables[key] && name == EnvName(key)
		known := forClient || slices.Contains(settingNames(), key) || key == configFlag
		// A service link is a variable that Kubernetes sets for a service whose name begins with "tiercel".
		if !ours || known || isServiceLink(name, value) {
			continue
		}
		if hint := suggest(key, clientNames, EnvName); hint != "" {
			problems = append(problems, fmt.Errorf("environment: unknown variable %s%s", name, hint))
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return problems
}
