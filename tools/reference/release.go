package reference

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"tiercel/cluster/model"
)

// The previous release. Change all three when a release is published.
const (
	Release        = "0.1.0"
	Commit         = "c34d716ead9b352d74f467c99529aedbeaf0a14c"
	ClusterVersion = model.FirstVersion
)

// Source is a directory with the source tree of the previous release.
type Source string

// Extract writes the source of the previous release to the empty directory dir. repository is the root of a clone with
// the full history.
func Extract(repository, dir string) (Source, error) {
	if err := run(repository, "git", "cat-file", "-e", Commit+"^{commit}"); err != nil {
		return "", fmt.Errorf("the Git history lacks release %s; in a shallow clone, run 'git fetch --unshallow': %w",
			Release, err)
	}
	archive := filepath.Join(dir, "source.tar")
	if err := run(repository, "git", "archive", "--output", archive, Commit); err != nil {
		return "", err
	}
	if err := run(dir, "tar", "-xf", archive); err != nil {
		return "", err
	}
	return Source(dir), os.Remove(archive)
}

// Program builds the tiercel command with the release's own Makefile, and returns its path.
func (s Source) Program() (string, error) {
	return filepath.Join(string(s), "bin", "tiercel"), run(string(s), "make", "-s", "build", "VERSION="+Release)
}

// Replayer builds the replayer of a repository with the catalog of the release, and returns its path. It copies the
// repository's tools/reference into the release's source, where its imports resolve to the release's packages.
func (s Source) Replayer(repository string) (string, error) {
	const dir = "tools/reference"
	if err := os.RemoveAll(filepath.Join(string(s), dir)); err != nil {
		return "", err
	}
	if err := os.CopyFS(filepath.Join(string(s), dir), os.DirFS(filepath.Join(repository, dir))); err != nil {
		return "", err
	}
	program := filepath.Join(string(s), "bin", "replayer")
	return program, run(string(s), "go", "build", "-ldflags=-s -w", "-o", program, "./"+dir+"/replayer")
}

func run(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, output)
	}
	return nil
}
