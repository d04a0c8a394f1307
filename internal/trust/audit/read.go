package audit

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/api"
)

// Filter selects lines.
type Filter = api.AuditFilter

func matches(f *Filter, a *api.AuditRecord) bool {
	among := func(wanted string, values ...string) bool { return wanted == "" || slices.Contains(values, wanted) }
	// A record that sums up several others covers the time from At to Until. It matches if any of that is recent
	// enough.
	return (!a.At.Before(f.Since) || !a.Until.Before(f.Since)) &&
		among(f.Outcome, a.Outcome) && among(f.Kind, a.Kind) && among(f.Tenant, a.Tenant, a.Affected) &&
		(among(f.Principal, a.Principal, a.Name, a.Identity) || goesBackTo(a, f.Principal)) &&
		(f.Action == "" || strings.Contains(strings.ToLower(searchText(a)), strings.ToLower(f.Action)))
}

// searchText returns what Filter.Action searches. It adds the stored names of commits, which the summary replaces.
func searchText(a *api.AuditRecord) string {
	text := Summary(a) + " " + a.Body
	for _, e := range a.Effects {
		if release.IsGeneratedName(e.Name) {
			text += " " + e.Kind + " " + e.Name
		}
	}
	return text
}

// goesBackTo reports whether a person is the caller of a record, or a creator of the caller's credential.
func goesBackTo(a *api.AuditRecord, person string) bool {
	caller := model.Principal{Tenant: a.Tenant, Name: a.Principal, Credential: a.Name, Subject: a.Identity}
	// access.Person names a caller who has signed in as ISSUER:SUBJECT, and any other by tenant and principal.
	if a.Source == string(model.SourceIssuer) {
		caller.Source = model.SourceIssuer
	}
	return access.ContainsPerson(a.CreatedBy, person) || access.ContainsPerson([]string{access.Person(&caller)}, person)
}

// basePath begins every route of the API, and is of no interest.
const basePath = "/api/v1/storage"

// Summary describes the action in one line: "POST /cluster/scrub". For a refusal it gives the route; for a node's own
// action, its name and subject. Effects follow it.
func Summary(a *api.AuditRecord) string {
	what := causeOf(a)
	for i, e := range a.Effects {
		if i == 0 && e.Directory != "" {
			what += " in " + e.Directory
		}
		what += "; " + e.Kind
		switch {
		case e.Kind == "publish" || e.Kind == "delete" || e.Kind == "keep": // these name a release
			what += " " + release.Label(e.Name, cmp.Or(e.After, e.Before))
		case e.Kind != "main" && e.Name != "": // the name of main is also "main"
			what += " " + e.Name
		}
		// An effect with Files stands for that many files, and names only one of them.
		if e.Files > 0 {
			what += fmt.Sprintf(" and %d more, %d bytes", e.Files-1, e.Bytes)
		} else {
			what += " " + cmp.Or(e.Before, "none") + " -> " + cmp.Or(e.After, "none")
		}
	}
	return what
}

func causeOf(a *api.AuditRecord) string {
	what := strings.TrimPrefix(a.Route, basePath)
	switch {
	// Data access, such as a read or a write.
	case a.Access != "":
		return a.Access + " " + a.Subject + " by " + cmp.Or(a.Operation, strings.TrimSpace(a.Method+" "+what))
	// A request that has the name of an operation, as in S3.
	case a.Operation != "":
		return a.Operation + " " + a.Subject
	// Without a method it is an action of the node itself, whose name is in Route.
	case a.Method == "" && a.Subject != "":
		return what + " " + a.Subject
	case a.Method == "":
		return what
	case a.Subject != "":
		what = strings.TrimPrefix(a.Subject, basePath)
	}
	return a.Method + " " + what
}

// Report is what Survey found.
type Report struct {
	Lines      int64 // lines that match
	Shown      int64 // how many of the newest are shown
	Unreadable int64 // lines that cannot be parsed
	Torn       int64 // files whose last line is not whole: a crash, or it is being written
	Nodes      int   // nodes in the matching lines: 0, 1, or 2 for several
}

// Reader merges the audit logs of any number of nodes in time order. It holds one parsed line per log.
type Reader struct {
	streams []*stream
	dirs    []fs.FileInfo // that were opened, each once
}

// Dirs returns the number of distinct directories.
func (r *Reader) Dirs() int { return len(r.dirs) }

// OpenReader opens the logs of data directories, and single files. The nodes may keep running; lines written later are
// not read.
func OpenReader(dataDirs, files []string) (r *Reader, err error) {
	r = &Reader{}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close())
		}
	}()
	for _, dir := range dataDirs {
		if err := r.addDir(dir); err != nil {
			return r, err
		}
	}
	for _, path := range files {
		s := &stream{}
		r.streams = append(r.streams, s)
		if err := s.add(path); err != nil {
			return r, err
		}
	}
	return r, nil
}

// addDir opens all series of a data directory, or of a copy of its audit directory.
func (r *Reader) addDir(dir string) error {
	within := filepath.Join(dir, dirName)
	if _, err := os.Stat(within); errors.Is(err, fs.ErrNotExist) {
		within = dir
	}
	if info, err := os.Stat(within); err == nil {
		if slices.ContainsFunc(r.dirs, func(o fs.FileInfo) bool { return os.SameFile(o, info) }) {
			return nil // its lines would count twice
		}
		r.dirs = append(r.dirs, info)
	}
	found := false
	entries, err := os.ReadDir(within)
	if errors.Is(err, fs.ErrPermission) {
		return errNotOwner(within, err)
	}
	seen := map[key]bool{}
	for _, e := range entries {
		k, ok := keyOfFile(e.Name())
		if !ok || seen[k] {
			continue
		}
		seen[k] = true
		s := &stream{}
		r.streams = append(r.streams, s)
		// Open the newest first, so that a concurrent rotation can repeat a file but not hide one.
		for n := range seriesFiles {
			err := s.add(filepath.Join(within, numbered(k.fileName(), n)))
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return err
			}
			found = true
		}
	}
	if !found {
		return model.Errorf(model.CodeNotFound, "read the audit log",
			"there is none in %s: name the data directory of a node (--data-dir), a copy of its audit directory, "+
				"or a file", dir)
	}
	return nil
}

// Survey counts the lines that match f. It selects the newest most of them for Show, or all if most <= 0.
func (r *Reader) Survey(f Filter, most int64) (Report, error) {
	var report Report
	node := ""
	err := r.each(func(a *api.AuditRecord) error {
		if !matches(&f, a) {
			return nil
		}
		report.Lines++
		switch {
		case a.Node == "":
		case report.Nodes == 0:
			node = a.Node
			report.Nodes = 1
		case a.Node != node:
			report.Nodes = 2
		}
		return nil
	})
	for _, s := range r.streams {
		report.Unreadable += s.unreadable
		report.Torn += s.torn
	}
	report.Shown = report.Lines
	if most > 0 {
		report.Shown = min(report.Lines, most)
	}
	return report, err
}

// Show reads everything again and calls show for the lines of a Survey that are shown, the
// oldest of them first.
func (r *Reader) Show(f Filter, of Report, show func(*api.AuditRecord) error) error {
	skip := of.Lines - of.Shown
	return r.each(func(a *api.AuditRecord) error {
		if !matches(&f, a) {
			return nil
		}
		if skip > 0 {
			skip--
			return nil
		}
		return show(a)
	})
}

// each calls visit for every line in the order of time.
func (r *Reader) each(visit func(*api.AuditRecord) error) error {
	for _, s := range r.streams {
		if err := s.rewind(); err != nil {
			return err
		}
	}
	for {
		var oldest *stream
		for _, s := range r.streams {
			if s.more && (oldest == nil || s.line.At.Before(oldest.line.At)) {
				oldest = s
			}
		}
		if oldest == nil {
			return nil
		}
		if err := visit(&oldest.line); err != nil {
			return err
		}
		if err := oldest.next(); err != nil {
			return err
		}
	}
}

// Close closes the files.
func (r *Reader) Close() error {
	var errs []error
	for _, s := range r.streams {
		for _, f := range s.files {
			errs = append(errs, f.file.Close())
		}
	}
	return errors.Join(errs...)
}
