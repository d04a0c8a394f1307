package localnode

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"go.yaml.in/yaml/v3"

	"tiercel/internal/platform"
	"tiercel/store/datadir"
)

const (
	// The data directories of 'tiercel server' and tiercel.service.
	defaultDir    = "tiercel-data"
	serviceDir    = "/var/lib/tiercel"
	serviceConfig = "/etc/tiercel/tiercel.yaml"

	maxFileBytes = 16 << 10
)

// ErrStopped means that a secured node is not running. Any local user may be listening on its port.
var ErrStopped = errors.New("is not running; start it, or choose another with --server")

// Find returns the node in dataDir or, if that is "", the first in the usual directories. If server is not "", only a
// node with that URL qualifies. Without a node it returns nil, and an error if it had to skip a file.
func Find(dataDir, server string) (_ *Node, skipped error) {
	dirs := []string{dataDir}
	if dataDir == "" {
		dirs = []string{defaultDir, dirOfService(serviceConfig)}
	}
	server = strings.TrimSuffix(server, "/")
	for _, dir := range dirs {
		// The default directory is relative to the working directory, which anybody may have prepared to send this
		// user's files or token to another server. So only the service's directory and a named one are trusted.
		n, err := read(dir, dataDir != "" || dir != defaultDir)
		switch {
		// A secure data directory without the file is treated like that of a stopped node.
		case errors.Is(err, ErrStopped), errors.Is(err, os.ErrNotExist) && datadir.IsSecure(os.DirFS(dir)):
			// This reason replaces any earlier one: the caller must not fall back to a port that another user may have
			// taken.
			skipped = fmt.Errorf("the secured node in %s %w", dir, ErrStopped)
		case errors.Is(err, os.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		case errors.Is(err, os.ErrPermission):
			if skipped == nil {
				skipped = fmt.Errorf("to manage the node in %s, run this command with sudo", dir)
			}
		case err != nil:
			if skipped == nil {
				skipped = fmt.Errorf("%s is ignored: %w", filepath.Join(dir, FileName), err)
			}
		case server == "", server == n.Server, server == n.Advertised:
			return n, nil
		}
	}
	return nil, skipped
}

// dirOfService returns the data directory that the configuration file of the packaged service names, or else the one
// that the package creates. Only root can change that file, so the directory is trusted.
func dirOfService(configFile string) string {
	var settings struct {
		DataDir string `yaml:"data-dir"`
	}
	text, err := os.ReadFile(configFile)
	if err != nil || yaml.Unmarshal(text, &settings) != nil || !filepath.IsAbs(settings.DataDir) {
		return serviceDir
	}
	return settings.DataDir
}

// read reads the file of a directory. It must belong to this user or, with trustDir, to the owner of the directory.
func read(dir string, trustDir bool) (*Node, error) {
	// With OpenPlain, the call neither follows a symbolic link nor waits for a named pipe.
	f, err := os.OpenFile(filepath.Join(dir, FileName), os.O_RDONLY|platform.OpenPlain, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if err := checkOwner(f, dir, trustDir); err != nil {
		return nil, err
	}
	// A running node keeps its file locked. In an untrusted directory, the owner is not enough: a file from an archive
	// that this user has unpacked also belongs to this user, but nothing locks it.
	if !trustDir && !platform.IsLocked(f) {
		return nil, ErrStopped
	}
	var n Node
	err = yaml.NewDecoder(io.LimitReader(f, maxFileBytes)).Decode(&n)
	if err != nil || !strings.HasPrefix(n.Server, "http") {
		return nil, errors.New("it is damaged; restart the node") // the parser's error may quote the token
	}
	// Without TLS, only the lock shows that the port still belongs to the node.
	if !strings.HasPrefix(n.Server, "https://") && !platform.IsLocked(f) {
		return nil, ErrStopped
	}
	if n.Socket != "" {
		err = n.fetchToken()
	}
	return &n, err
}

func checkOwner(f *os.File, dir string, trustDir bool) error {
	file, err := f.Stat()
	if err != nil {
		return err
	}
	parent, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if !file.Mode().IsRegular() || file.Mode()&0o077 != 0 {
		return errors.New("it is not a regular file with mode 0600; restart the node")
	}
	owner, known := platform.OwnerOf(file)
	dirOwner, _ := platform.OwnerOf(parent)
	if !known || (owner.User != os.Geteuid() && (!trustDir || owner.User != dirOwner.User)) {
		return errors.New("it belongs to another user; run this command as that user")
	}
	return nil
}
