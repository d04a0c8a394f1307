package catalog_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// subjectRow matches a row of the table in doc.go: the subject, which a continued row omits, and its files.
var subjectRow = regexp.MustCompile(`(?m)^//\t(\w*) {2,}(\w+(?: \w+)*)(?: {2}|$)`)

func TestDoc_EveryFileBelongsToAListedSubject(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	subject, subjects, listed := "", []string{"doc"}, []string{}
	for _, row := range subjectRow.FindAllStringSubmatch(string(doc), -1) {
		if row[1] != "" {
			subject = row[1]
			subjects = append(subjects, subject)
		}
		for name := range strings.FieldsSeq(row[2]) {
			listed = append(listed, subject+"_"+name+".go")
		}
	}
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		prefix, _, hasSuffix := strings.Cut(strings.TrimSuffix(file, ".go"), "_")
		switch {
		case !slices.Contains(subjects, prefix):
			t.Errorf("the name of %s must start with a subject of doc.go: %v", file, subjects)
		case hasSuffix && !strings.HasSuffix(file, "_test.go") && !slices.Contains(listed, file):
			t.Errorf("%s is missing from the table in doc.go", file)
		}
	}
	for _, file := range listed {
		if !slices.Contains(files, file) {
			t.Errorf("doc.go lists %s, which does not exist", file)
		}
	}
}
