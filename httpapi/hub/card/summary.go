package card

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
)

// Files reads one release. Names are relative to its directory.
type Files interface {
	// Root returns the names of the first files that are in no subdirectory.
	Root(ctx context.Context) ([]string, error)
	// Open returns nil if the release has no such file.
	Open(ctx context.Context, name string) (*io.SectionReader, error)
}

// Metadata describes a release in the terms of the Hugging Face Hub.
type Metadata struct {
	Task         string                     `json:"pipeline_tag,omitempty"`
	Library      string                     `json:"library_name,omitempty"`
	Tags         []string                   `json:"tags"`
	Card         json.RawMessage            `json:"cardData,omitempty"`
	Config       map[string]json.RawMessage `json:"config,omitempty"`
	Transformers *Transformers              `json:"transformersInfo,omitempty"`
	Weights      *Weights                   `json:"safetensors,omitempty"`
	// The public hub has neither of these.
	Problems   []string `json:"metadataProblems,omitempty"`   // files that are malformed or cannot be read
	Incomplete bool     `json:"metadataIncomplete,omitempty"` // a later request may show more
}

// part is the metadata that comes from some files. Only a caller who may read all of them sees it.
type part struct {
	Metadata
	Sources []string
}

// merge returns the metadata of the parts that a caller may see. An earlier part takes precedence.
func merge(parts []part, mayRead func(name string) bool) Metadata {
	m := Metadata{Tags: []string{}, Config: map[string]json.RawMessage{}}
	var tags []string
	for _, p := range parts {
		if slices.ContainsFunc(p.Sources, func(name string) bool { return !mayRead(name) }) {
			continue
		}
		m.Task = cmp.Or(m.Task, p.Task)
		m.Library = cmp.Or(m.Library, p.Library)
		m.Transformers = cmp.Or(m.Transformers, p.Transformers)
		m.Weights = cmp.Or(m.Weights, p.Weights)
		m.Problems = append(m.Problems, p.Problems...)
		m.Incomplete = m.Incomplete || p.Incomplete
		tags = append(tags, p.Tags...)
		maps.Copy(m.Config, p.Config)
		if p.Card != nil {
			m.Card = p.Card
		}
	}
	// The library and the task are tags, too. The entry for "" leaves them out if they are unknown.
	seen := map[string]bool{"": true}
	for _, tag := range append([]string{m.Library, m.Task}, tags...) {
		if !seen[tag] {
			seen[tag] = true
			m.Tags = append(m.Tags, tag)
		}
	}
	return m
}

// The steps that read a release, in the order of precedence. Each makes one part.
var (
	datasetSteps = []func(*reader) error{(*reader).datasetCard}
	modelSteps   = []func(*reader) error{
		(*reader).modelCard, (*reader).layout, (*reader).adapter, (*reader).config, (*reader).tokenizer,
		(*reader).weights,
	}
)

// errUnreadable replaces the errors of the store, which may name volumes and workers.
var errUnreadable = errors.New("the content cannot be read at present")

// reader makes one part.
type reader struct {
	part
	ctx   context.Context
	files Files
	turn  turn
}

// read runs a step. An error becomes a problem of the file that was opened last.
func read(ctx context.Context, files Files, take turn, step func(*reader) error) (p part) {
	r := &reader{ctx: ctx, files: files, turn: take}
	defer func() { // no request's recovery covers this goroutine, and a fault of a parser must not end the node
		if cause := recover(); cause != nil {
			p = part{Metadata{Problems: []string{fmt.Sprintf("a parser has failed: %.200v", cause)}}, r.Sources}
		}
	}()
	if err := step(r); err != nil {
		// These two errors are temporary, so the cache reads the release again later. A malformed file stays so.
		r.Incomplete = errors.Is(err, errUnreadable) || errors.Is(err, ErrBusy)
		if n := len(r.Sources); n > 0 {
			r.Problems = []string{r.Sources[n-1] + ": " + err.Error()}
		}
	}
	return r.part
}

// open returns nil if the release has no such file.
func (r *reader) open(name string) (*io.SectionReader, error) {
	file, err := r.files.Open(r.ctx, name)
	if err != nil {
		return nil, errUnreadable
	}
	if file != nil {
		r.Sources = append(r.Sources, name)
	}
	return file, nil
}

// head returns up to limit bytes from the start of a file, or nil if the release has no such file.
func (r *reader) head(name string, limit int64) ([]byte, error) {
	file, err := r.open(name)
	if file == nil {
		return nil, err
	}
	return next(file, min(limit, file.Size()))
}

// next returns the next n bytes of a file that has them.
func next(file io.Reader, n int64) ([]byte, error) {
	content := make([]byte, n)
	if _, err := io.ReadFull(file, content); err != nil {
		return nil, errUnreadable
	}
	return content, nil
}
