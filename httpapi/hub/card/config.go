package card

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"slices"
	"strings"

	"tiercel/messages/decode"
)

const (
	maxConfigBytes = 4 << 20
	maxValueBytes  = 64 << 10 // of a field that is shown
)

var errNotObject = errors.New("the content is not a valid JSON object")

// Transformers says how the library transformers loads a model.
type Transformers struct {
	AutoModel string `json:"auto_model"`
	Task      string `json:"pipeline_tag,omitempty"`
}

// head maps the end of an architecture's name to its Auto class and its task.
type head struct{ suffix, class, task string }

// heads is searched in order.
var heads = []head{
	{"ForCausalLM", "ForCausalLM", "text-generation"},
	{"LMHeadModel", "ForCausalLM", "text-generation"},
	{"ForMaskedLM", "ForMaskedLM", "fill-mask"},
	{"ForSequenceClassification", "ForSequenceClassification", "text-classification"},
	{"ForTokenClassification", "ForTokenClassification", "token-classification"},
	{"ForQuestionAnswering", "ForQuestionAnswering", "question-answering"},
	{"ForImageClassification", "ForImageClassification", "image-classification"},
	{"ForObjectDetection", "ForObjectDetection", "object-detection"},
	{"ForSemanticSegmentation", "ForSemanticSegmentation", "image-segmentation"},
	{"ForDepthEstimation", "ForDepthEstimation", "depth-estimation"},
	{"ForAudioClassification", "ForAudioClassification", "audio-classification"},
	{"ForCTC", "ForCTC", "automatic-speech-recognition"},
	{"WhisperForConditionalGeneration", "ForSpeechSeq2Seq", "automatic-speech-recognition"},
	{"T5ForConditionalGeneration", "ForSeq2SeqLM", ""},
	{"BartForConditionalGeneration", "ForSeq2SeqLM", ""},
	{"MarianMTModel", "ForSeq2SeqLM", "translation"},
	{"CLIPModel", "ForZeroShotImageClassification", "zero-shot-image-classification"},
	{"Model", "", "feature-extraction"},
}

// layout recognizes libraries and formats by the names of files, which every caller may list.
func (r *reader) layout() error {
	names, err := r.files.Root(r.ctx)
	if err != nil {
		return errUnreadable
	}
	if slices.Contains(names, "modules.json") {
		r.Library = "sentence-transformers"
	} else if slices.Contains(names, "model_index.json") {
		r.Library = "diffusers"
	}
	for _, format := range []string{"safetensors", "gguf", "onnx"} {
		if slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, "."+format) }) {
			r.Tags = append(r.Tags, format)
		}
	}
	return nil
}

func (r *reader) config() error {
	fields, err := r.pick("config.json", "architectures", "model_type", "auto_map", "quantization_config")
	for key, value := range fields {
		r.show(key, value)
	}
	// Other libraries have a config.json, too. Only one with a model_type counts as that of transformers.
	if word(fields["model_type"]) == "" {
		return err
	}
	r.Library = "transformers"
	r.Transformers = &Transformers{AutoModel: "AutoModel"}
	r.Tags = []string{r.Library, word(fields["model_type"])}
	// auto_map names Python classes in the repository, which a load would execute.
	if fields["auto_map"] != nil {
		r.Tags = append(r.Tags, "custom_code")
	}
	for _, architecture := range words(fields["architectures"]) {
		i := slices.IndexFunc(heads, func(h head) bool { return strings.HasSuffix(architecture, h.suffix) })
		if i >= 0 {
			r.Task = heads[i].task
			r.Transformers = &Transformers{"AutoModel" + heads[i].class, heads[i].task}
			break
		}
	}
	return nil
}

func (r *reader) adapter() error {
	fields, err := r.pick("adapter_config.json", "base_model_name_or_path", "task_type")
	if len(fields) > 0 {
		r.Library = "peft"
		r.show("peft", fields)
	}
	return err
}

func (r *reader) tokenizer() error {
	fields, err := r.pick("tokenizer_config.json", "chat_template",
		"bos_token", "eos_token", "unk_token", "sep_token", "pad_token", "cls_token", "mask_token")
	if len(fields) > 0 {
		r.show("tokenizer_config", fields)
	}
	return err
}

// show adds a value that was decoded from JSON to the configuration.
func (r *reader) show(key string, value any) {
	if r.Config == nil {
		r.Config = map[string]json.RawMessage{}
	}
	if encoded, err := json.Marshal(value); err == nil {
		r.Config[key] = encoded
	}
}

// valueLimits applies to a field that is shown. Its plain values count as one more level.
var valueLimits = decode.Limits{Depth: maxDepth - 1, Items: maxValueBytes}

// pick returns some fields of a JSON file. It leaves out those that are large or deep: Python limits its recursion.
func (r *reader) pick(name string, keys ...string) (map[string]any, error) {
	content, err := r.head(name, maxConfigBytes)
	if content == nil {
		return nil, err
	}
	// head has cut the file, or it is exactly at the limit.
	if len(content) == maxConfigBytes {
		return nil, ErrTooLarge
	}
	fields := map[string]any{}
	err = eachField(nullNonFinite(content), func(key string, raw []byte) error {
		var value any
		if slices.Contains(keys, key) && len(raw) <= maxValueBytes && valueLimits.JSON(raw, &value) == nil {
			fields[key] = value
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return fields, nil
}

// nullNonFinite replaces the numbers that Python writes and JSON lacks. In an indented file they end a line, which no
// part of a string does.
func nullNonFinite(content []byte) []byte {
	return []byte(nonFinite.Replace(string(content)))
}

var nonFinite = strings.NewReplacer(" Infinity\n", " null\n", " -Infinity\n", " null\n", " NaN\n", " null\n",
	" Infinity,\n", " null,\n", " -Infinity,\n", " null,\n", " NaN,\n", " null,\n")

// eachField calls visit for the fields of a JSON object, without copying their values.
func eachField(object []byte, visit func(key string, value []byte) error) error {
	d := jsontext.NewDecoder(bytes.NewBuffer(object), jsontext.AllowDuplicateNames(true))
	if first, err := d.ReadToken(); err != nil || first.Kind() != '{' {
		return errNotObject
	}
	for d.PeekKind() != '}' {
		name, err := d.ReadToken()
		if err != nil {
			return errNotObject
		}
		key := name.String()
		value, err := d.ReadValue()
		if err != nil {
			return errNotObject
		}
		if err := visit(key, value); err != nil {
			return err
		}
	}
	return nil
}
