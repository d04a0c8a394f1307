package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/version"
	"tiercel/node/config"
)

func TestHelp_BeginsWithS3AndTheHubAndListsAtMost37Commands(t *testing.T) {
	about, usage, _ := strings.Cut(newShell(t).must("--help"), "\nUsage:\n")
	first, _, _ := strings.Cut(about, "\n")
	assert.Regexp(t, "S3.*Hugging Face", first)
	assert.Contains(t, about, "AWS_ENDPOINT_URL=http://"+config.DefaultS3+"\n")
	assert.Contains(t, about, "HF_ENDPOINT=http://127.0.0.1:8880/hub ")

	var listed []string
	for _, row := range regexp.MustCompile(`(?m)^  ([a-z-]+) +[A-Z]`).FindAllStringSubmatch(usage, -1) {
		listed = append(listed, row[1])
	}
	assert.LessOrEqual(t, len(listed), 37, listed)
	assert.Subset(t, listed, []string{"put", "hub", "access", "login", "doctor", "help"})
	offered := newShell(t).must("__complete", "")
	for _, m := range movedCommands {
		assert.NotContains(t, listed, m.former)
		assert.NotContains(t, "\n"+offered, "\n"+m.former+"\t")
	}
}

func TestVersionFlag_PrintsTheVersion(t *testing.T) {
	assert.Equal(t, outcome{stdout: "tiercel version " + version.String() + "\n"}, newShell(t).run("--version"))
}

// Each line of the file has a command and its flags, as the help of the released program lists them.
func TestFormerNames_EveryCommandOfTheFirstReleaseWorksWithAllItsFlags(t *testing.T) {
	text, err := os.ReadFile("testdata/commands-0.1.0.txt")
	require.NoError(t, err)
	require.Greater(t, strings.Count(string(text), "\n"), 150)
	c := newShell(t)
	for line := range strings.Lines(string(text)) {
		name, flags, _ := strings.Cut(strings.TrimSpace(line), ":")
		former := strings.Fields(name)
		current := former
		for _, m := range movedCommands {
			if m.former == former[0] {
				current = slices.Concat(strings.Fields(m.to), former[1:])
			}
		}
		help := c.must(slices.Concat(former, []string{"--help"})...)
		assert.Contains(t, help, "Usage:\n  tiercel "+strings.Join(current, " "), name)
		assert.Equal(t, help, c.must(slices.Concat(current, []string{"--help"})...), name)
		for flag := range strings.FieldsSeq(flags) {
			assert.Regexp(t, `(?m)^ +(-\w, )?`+flag+`[ ,]`, help, name)
		}
	}
}

func TestFormerNames_HaveTheSameOutputAndStatus(t *testing.T) {
	c := newShell(t)
	c.server.Say("GET /cluster/events", said(`{"newest_id":1,"events":[{"id":1,"at":"T","text":"x"}]}`))
	missing := filepath.Join(t.TempDir(), "missing")
	for _, l := range []struct {
		former, current string
		status          int
	}{
		{"events", "inspect events", cli.ExitDone},
		{"-o json events --after 0", "inspect events -o json --after 0", cli.ExitDone},
		{"--tenant key ls", "ls --tenant key", cli.ExitDone},
		{"help token create", "help security token-file create", cli.ExitDone},
		{"__complete tier s", "__complete storage tier s", cli.ExitDone},
		{"__complete key", "__complete nothing", cli.ExitDone},
		{"key ls --file " + missing, "security token-file key ls --file " + missing, cli.ExitFailed},
		{"restore f --data-dir " + missing, "backup restore-catalog f --data-dir " + missing, cli.ExitFailed},
		{"backup " + missing, "backup save-catalog " + missing, cli.ExitFailed},
		{"drain", "cluster drain", cli.ExitUsage},
	} {
		got := c.run(strings.Fields(l.former)...)
		assert.Equal(t, l.status, got.status, "%s: %s", l.former, got.stderr)
		assert.Equal(t, c.run(strings.Fields(l.current)...), got, l.former)
	}
}

func TestFormerNames_AreNotInMessagesOrTheManual(t *testing.T) {
	names := []string{"backup FILE"}
	for _, m := range movedCommands {
		names = append(names, m.former)
	}
	former := regexp.MustCompile("(?m)(^|[ '`/])tiercel (" + strings.Join(names, "|") + ")([ '`]|$)")
	// These record history, must also work with the program of 0.1.0, or declare a former name.
	exempt := regexp.MustCompile(`^(CHANGELOG|docs/decisions/|docs/operations/upgrade|bin/)|node_modules|_test\.go$|` +
		`\.pb\.go$|command/backup/backup\.go$`)
	root := os.DirFS("../..")
	require.NoError(t, fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (d.Name()[0] == '.' || exempt.MatchString(path+"/")):
			return fs.SkipDir
		case exempt.MatchString(path) || !slices.Contains([]string{".go", ".md"}, filepath.Ext(path)):
			return nil
		}
		text, err := fs.ReadFile(root, path)
		assert.Empty(t, former.FindAllString(string(text), -1), "%s has a former name; see groups.go", path)
		return err
	}))
}
