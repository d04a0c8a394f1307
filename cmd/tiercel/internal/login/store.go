package login

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"tiercel/internal/atomicfile"
)

// Store is the path of the file with a user's logins. It is empty if the user has no configuration directory.
// Its methods take servers as --server does: with commas between them.
type Store string

// UserStore returns the store in the configuration directory that the environment names.
func UserStore(getenv func(string) string) Store {
	home := cmp.Or(getenv("HOME"), getenv("USERPROFILE")) // the latter is that of Windows
	dir := cmp.Or(getenv("XDG_CONFIG_HOME"), filepath.Join(home, ".config"))
	// Without a home directory, the path would be relative to the working directory.
	if !filepath.IsAbs(dir) {
		return ""
	}
	return Store(filepath.Join(dir, "tiercel", "logins.json"))
}

// Save adds a login for the servers, and drops the other logins for any of them.
func (s Store) Save(servers string, l *Login) error {
	l.Servers = origins(servers)
	return s.edit(func(all []*Login) []*Login {
		_, others := split(all, servers)
		return append(others, l)
	})
}

// Remove deletes the logins for any of the servers, and returns them.
func (s Store) Remove(servers string) (removed []*Login, err error) {
	err = s.edit(func(all []*Login) (others []*Login) {
		removed, others = split(all, servers)
		return others
	})
	return removed, err
}

// Servers returns the servers of each login. It returns nil if the file cannot be read.
func (s Store) Servers() (servers []string) {
	all, _ := s.read()
	for _, l := range all {
		servers = append(servers, strings.Join(l.Servers, ","))
	}
	return servers
}

func split(all []*Login, servers string) (matching, others []*Login) {
	for _, l := range all {
		if slices.ContainsFunc(origins(servers), l.covers) {
			matching = append(matching, l)
		} else {
			others = append(others, l)
		}
	}
	return matching, others
}

func (l *Login) covers(origin string) bool { return slices.Contains(l.Servers, origin) }

var errNoStore = errors.New("there is no directory for logins; set HOME or XDG_CONFIG_HOME")

func (s Store) read() ([]*Login, error) { return readList[Login](string(s)) }

func (s Store) edit(change func([]*Login) []*Login) error {
	if s == "" {
		return errNoStore
	}
	return editList(string(s), change)
}

func readList[T any](file string) (all []*T, err error) {
	text, err := os.ReadFile(file)
	// ENOTDIR means that a parent is no directory, as with HOME=/dev/null. The file cannot exist then.
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	// A null in the list decodes without an error, but callers would dereference it.
	if err == nil && (json.Unmarshal(text, &all) != nil || slices.Contains(all, nil)) {
		return nil, fmt.Errorf("%s is damaged; delete it, and run 'tiercel login'", file)
	}
	return all, err
}

// editList replaces a file while it holds a lock against other processes.
func editList[T any](file string, change func([]*T) []*T) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	path, unlock, err := atomicfile.Lock(file)
	if err != nil {
		return err
	}
	defer unlock()
	all, err := readList[T](file)
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(change(all), "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Replace(path, text, 0o600)
}

func origins(servers string) (all []string) {
	for server := range strings.SplitSeq(servers, ",") {
		all = append(all, origin(strings.TrimSpace(server)))
	}
	return all
}

// origin returns the scheme, host and port of a URL in one spelling.
func origin(text string) string {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil {
		return text
	}
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	return u.Scheme + "://" + net.JoinHostPort(strings.ToLower(u.Hostname()), port)
}
