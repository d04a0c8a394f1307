package hubimport

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// To extend a release, an import deletes it, publishes a larger one, and restores its tags. It first saves the
// description of the old release in a second staging area, so that a repeat can finish these steps.
const savedMarker, savedFile = ".extend-", "release.json"

// loadReplaced sets replaced if an earlier attempt has deleted the commit's release.
func (m *importer) loadReplaced(ctx context.Context) (err error) {
	if m.savedArea, err = m.findArea(ctx, savedMarker); m.savedArea == "" {
		return err
	}
	for text, err := range m.c.Gather(ctx, []string{m.savedArea + savedFile}) {
		if err == nil {
			err = json.Unmarshal(text, &m.replaced)
		}
		if err != nil && model.CodeOf(err) != model.CodeNotFound {
			return err
		}
	}
	if m.replaced.ID == m.same.ID {
		m.replaced = api.Release{}
	}
	for _, r := range m.releases { // a tag may have been restored, or used for another release
		m.replaced.Tags = slices.DeleteFunc(m.replaced.Tags,
			func(tag string) bool { return slices.Contains(r.Tags, tag) })
	}
	m.replaced.Current = m.replaced.Current && m.current.ID == ""
	return nil
}

// replace publishes a release in place of that of the commit.
func (m *importer) replace(ctx context.Context, req api.PublishRequest) (r api.Release, err error) {
	if m.savedArea == "" {
		if m.savedArea, err = m.createArea(ctx, savedMarker); err != nil {
			return r, err
		}
	}
	tags := slices.Concat(m.same.Tags, m.replaced.Tags)
	m.replaced = m.same
	m.replaced.Tags = tags
	text, _ := json.Marshal(m.replaced) // it was decoded from JSON
	if _, err = m.c.Put(ctx, m.savedArea+savedFile, tiercel.BytesSource(text), tiercel.PutOptions{}); err != nil {
		return r, err
	}
	ctx = context.WithoutCancel(ctx) // the commit has no release between these two calls
	if err = m.c.DeleteRelease(ctx, m.dir, m.same.ID); err == nil {
		r, err = m.c.Publish(ctx, req)
	}
	if err != nil {
		return r, fmt.Errorf("the commit may be unavailable until you run the command again: %w", err)
	}
	return r, nil
}
