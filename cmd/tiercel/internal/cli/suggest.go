package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"tiercel/node/config"
)

// elsewhere maps the commands of other tools to ours. ARGS stands for the given arguments. A command in a group may be
// named without the group.
var elsewhere = map[string]string{
	"upload": "put ARGS", "store": "put ARGS", "push": "put ARGS", "add": "put ARGS", "write": "put ARGS",
	"sync":     "put ARGS",
	"download": "get ARGS", "fetch": "get ARGS", "pull": "get ARGS", "cat": "get ARGS -", "read": "get ARGS -",
	"show":   "get ARGS -",
	"delete": "rm ARGS", "del": "rm ARGS", "remove": "rm ARGS", "unlink": "rm ARGS", "erase": "rm ARGS",
	"list": "ls ARGS", "dir": "ls ARGS", "find": "ls -r ARGS", "tree": "ls -r ARGS", "stat": "ls -l ARGS",
	"head":     "ls -l ARGS",
	"versions": "versioning ls ARGS", "history": "versioning ls ARGS", "undelete": "rollback ARGS",
	"revert": "rollback ARGS", "expire": "lifecycle", "ttl": "lifecycle",
	"move": "mv ARGS", "rename": "mv ARGS", "copy": "cp ARGS",
	"info": "status", "health": "status", "ping": "status", "df": "status", "du": "status",
	"nodes": "workers", "node": "workers", "members": "workers", "peers": "workers", "servers": "workers",
	"start": "server ARGS", "run": "server ARGS", "serve": "server ARGS", "daemon": "server ARGS",
	"tasks": "jobs", "repair": "jobs", "heal": "jobs", "verify": "scrub", "check": "scrub", "settings": "config",
	"tenants": "quota",
	"users":   "access", "promote": "master promote ARGS", "failover": "master promote ARGS",
	"why": "explain ARGS", "where": "explain ARGS",
	"mirror": "link", "replicate": "link",
	"decommission": "drain ARGS", "balance": "rebalance", "snapshot": "backup", "export": "backup",
	"import": "hub import ARGS",
}

// unknownCommand is the root command's Args function. It reports an unknown command with a suggestion.
func unknownCommand(c *Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	word := args[0]
	if word == "mkdir" {
		return errors.New(
			"unknown command \"mkdir\": a directory exists only while it holds files, and 'tiercel put' creates it")
	}
	if line, known := elsewhere[strings.ToLower(word)]; known {
		words := strings.Fields(strings.Replace(line, "ARGS", strings.Join(args[1:], " "), 1))
		meant := strings.Join(replaceFormerName(c, words[:1]), " ")
		return &UsageError{
			Err: fmt.Errorf("unknown command %q; did you mean %s?", word, meant),
			Hint: fmt.Sprintf("Try 'tiercel %s', and see 'tiercel %s --help'.",
				strings.Join(replaceFormerName(c, words), " "), meant),
		}
	}
	// The root's annotations map former names to current ones (see Move). If the nearest word is a former name, the
	// current one is suggested.
	if to := c.Annotations[config.Nearest(word, slices.Concat(subcommandsOf(c), formerNames(c)))]; to != "" {
		return fmt.Errorf("unknown command %q; did you mean %s?", word, to)
	}
	return fmt.Errorf("unknown command %q; %s", word, Suggest(word, subcommandsOf(c)))
}

// explainValue explains a missing or invalid flag value. It returns nil for other errors.
func explainValue(err error) error {
	if missing, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		return fmt.Errorf("--%s needs a value: --%[1]s %s", missing.GetFlag().Name, valueOf(missing.GetFlag()))
	}
	wrong, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return nil
	}
	flag := wrong.GetFlag()
	value := wrong.GetValue()
	switch kind := flag.Value.Type(); {
	case kind == "duration":
		example := "30s, 5m or 2h"
		if _, err := time.ParseDuration(value + "s"); err == nil {
			example = value + "s or " + value + "m"
		}
		return fmt.Errorf("--%s %q is not a duration; write for example %s", flag.Name, value, example)
	case kind == "bool":
		return fmt.Errorf("--%s %q is neither true nor false", flag.Name, value)
	case slices.Contains([]string{"int", "int64", "uint", "uint64", "uint32", "float64"}, kind):
		return fmt.Errorf("--%s %q is not a number in the allowed range", flag.Name, value)
	}
	return fmt.Errorf("--%s %q cannot be read as %s", flag.Name, value, valueOf(flag))
}

// valueOf is the name that help has for the value of a flag.
func valueOf(flag *pflag.Flag) string {
	name, _ := pflag.UnquoteUsage(flag)
	if name == "" || name == "string" {
		return "VALUE"
	}
	return name
}

// ExplainFlag adds to pflag's complaint the flag that was probably meant.
func ExplainFlag(c *Command, err error) error {
	if better := explainValue(err); better != nil {
		return better
	}
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	// pflag takes a negative number for a group of short flags.
	if short := unknown.GetSpecifiedShortnames(); short != "" && strings.Trim(short, "0123456789") == "" {
		if c.CommandPath() == "tiercel storage quota set" {
			return fmt.Errorf("-%s: a limit cannot be negative; 'tiercel storage quota rm TENANT' removes a limit",
				short)
		}
		return fmt.Errorf("-%s is not a flag, and arguments cannot be negative numbers", short)
	}
	var known []string
	c.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
	// A name of one letter is a short flag, whose similarity to a long one means nothing.
	if near := config.Nearest(unknown.GetSpecifiedName(), known); near != "" && len(unknown.GetSpecifiedName()) > 1 {
		return fmt.Errorf("%w; did you mean --%s?", err, near)
	}
	return err
}
