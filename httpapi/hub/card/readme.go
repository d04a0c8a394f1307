package card

import (
	"cmp"
	"encoding/json"
	"slices"
)

const (
	maxTags     = 500 // from one field
	maxTagBytes = 200
)

func (r *reader) modelCard() error {
	fields, err := r.card()
	r.Task = word(fields["pipeline_tag"])
	r.Library = word(fields["library_name"])
	r.tag("", fields["language"])
	r.tag("dataset:", fields["datasets"])
	r.tag("base_model:", fields["base_model"])
	// The relation to the base model is inferred, unless the card states it in base_model_relation.
	relation := "finetune"
	if r.Library == "peft" {
		relation = "adapter"
	} else if len(words(fields["base_model"])) > 1 {
		relation = "merge"
	}
	r.tag("base_model:"+cmp.Or(word(fields["base_model_relation"]), relation)+":", fields["base_model"])
	for _, tag := range words(fields["tags"]) { // older cards name their task only here
		if slices.ContainsFunc(heads, func(h head) bool { return h.task == tag }) {
			r.Task = cmp.Or(r.Task, tag)
		}
	}
	return err
}

func (r *reader) datasetCard() error {
	fields, err := r.card()
	for _, key := range []string{
		"task_categories", "task_ids", "annotations_creators", "language_creators", "multilinguality",
		"source_datasets", "language", "size_categories",
	} {
		r.tag(key+":", fields[key])
	}
	return err
}

// card reads the fields that models and datasets have in common, and returns all fields.
func (r *reader) card() (map[string]any, error) {
	readme, err := r.head("README.md", MaxBytes)
	if err != nil {
		return nil, err
	}
	fields, err := parse(readme, r.turn)
	if len(fields) == 0 {
		return nil, err
	}
	r.tag("", fields["tags"])
	r.tag("license:", fields["license"])
	dropFatal(fields)
	encoded, err := json.Marshal(fields)
	if len(encoded) > MaxBytes {
		return fields, ErrTooLarge
	}
	r.Card = encoded
	return fields, err
}

// dropFatal removes the values for which huggingface_hub raises an exception. It passes the fields to a constructor in
// each snapshot_download, so one of them would prevent all loads.
func dropFatal(fields map[string]any) {
	// These two names collide with parameters of that constructor.
	delete(fields, "self")
	delete(fields, "ignore_metadata_errors")
	if fields["tags"] != nil {
		fields["tags"] = words(fields["tags"])
	}
	for _, model := range listOf(fields["model-index"]) {
		for _, result := range listOf(objectOf(model)["results"]) {
			// The source of an evaluation result is optional, but the client requires a URL in one that is there.
			if result := objectOf(result); objectOf(result["source"])["url"] == nil {
				delete(result, "source")
			}
		}
	}
}

func (r *reader) tag(prefix string, value any) {
	for _, w := range words(value) {
		r.Tags = append(r.Tags, prefix+w)
	}
}

// word returns value if it is a text that is short enough for a tag, and otherwise "".
func word(value any) string {
	if text, _ := value.(string); len(text) <= maxTagBytes {
		return text
	}
	return ""
}

// words returns the words of a field that has one value or a list.
func words(value any) []string {
	all := []string{}
	for _, item := range listOf(value) {
		if w := word(item); w != "" && len(all) < maxTags {
			all = append(all, w)
		}
	}
	return all
}
