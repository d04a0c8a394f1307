package tidy

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// installedDocs is where the packages install docs/.
const installedDocs = "/usr/share/doc/tiercel/"

var (
	webAddress   = regexp.MustCompile(`\bhttps?://[^\s)]+`)
	documentName = regexp.MustCompile(`[\w./-]*\w\.md\b`)
	issueNumber  = regexp.MustCompile(`\b[Ii]ssues? #?\d+\b`)
	upwardPath   = regexp.MustCompile("(?:^|[\\s`])((?:\\.\\./)+\\w[\\w./-]*)")
	comment      = regexp.MustCompile(`(//|#) .*`)
	markdownLink = regexp.MustCompile(`\]\(([^\s):]+)\)`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN_ -]`)
)

// checkReferences reports references that a reader of the repository cannot follow: names of documents that it lacks,
// issue numbers, paths that leave it, and broken Markdown links. Web addresses are allowed.
func checkReferences(t *Tree) []Violation {
	var found []Violation
	for _, name := range slices.Sorted(maps.Keys(t.texts)) {
		for i, line := range strings.Split(t.texts[name], "\n") {
			if reference := t.brokenReference(name, line); reference != "" {
				text := reference + " is not in the repository; correct the reference, or state the fact here"
				found = append(found, Violation{Path: name, Line: i + 1, Text: text})
			}
		}
	}
	return found
}

// brokenReference returns a broken reference in a line of the file from, or "".
func (t *Tree) brokenReference(from, line string) string {
	if path.Ext(from) == ".md" {
		for _, link := range markdownLink.FindAllStringSubmatch(line, -1) {
			if !t.hasTarget(from, link[1]) {
				return link[1]
			}
		}
	}
	// "ssue" matches both Issue and issue.
	if !strings.Contains(line, ".md") && !strings.Contains(line, "../") && !strings.Contains(line, "ssue") {
		return "" // the expressions below would take seconds for all lines
	}
	line = webAddress.ReplaceAllString(line, "")
	for _, name := range documentName.FindAllString(line, -1) {
		if !t.hasDocument(from, name) {
			return name
		}
	}
	prose := line
	if path.Ext(from) != ".md" {
		prose = comment.FindString(line) // paths in code are relative to the working directory
	}
	for _, upward := range upwardPath.FindAllStringSubmatch(prose, -1) {
		// A final dot ends the sentence, and is no part of the path.
		if !t.hasTarget(from, strings.TrimRight(upward[1], ".")) {
			return upward[1]
		}
	}
	return issueNumber.FindString(line)
}

// hasDocument reports whether name is a path relative to the file from, or the end of a document's path.
func (t *Tree) hasDocument(from, name string) bool {
	for document := range t.documents {
		if strings.HasSuffix("/"+document, path.Join("/", strings.TrimPrefix(name, installedDocs))) {
			return true
		}
	}
	return t.hasTarget(from, name)
}

// hasTarget reports whether a relative link in the file from leads to a file, a directory or a heading.
func (t *Tree) hasTarget(from, link string) bool {
	relative, anchor, _ := strings.Cut(link, "#")
	target := from
	if relative != "" {
		target = path.Join(path.Dir(from), relative)
	}
	if text, ok := t.texts[target]; ok {
		return anchor == "" || hasHeading(text, anchor)
	}
	// The tree has only files, so a directory exists if some file is below it.
	for name := range t.texts {
		if under(name, target) {
			return true
		}
	}
	return false
}

// hasHeading reports whether a Markdown text has a heading with this anchor, in the form that GitHub derives.
func hasHeading(text, anchor string) bool {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "#") {
			continue
		}
		title := notInAnchor.ReplaceAllString(strings.ToLower(strings.TrimLeft(line, "# ")), "")
		if strings.ReplaceAll(title, " ", "-") == anchor {
			return true
		}
	}
	return false
}
