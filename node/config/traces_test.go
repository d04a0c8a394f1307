package config

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTraces_SettingsAreChecked(t *testing.T) {
	for given, want := range map[string]string{
		"http://otel:4318": "http://otel:4318/v1/traces", "https://otel/own": "https://otel/own",
		"otel:4318": "", "grpc://otel": "", "http://me:secret@otel": "",
	} {
		var s Server
		assert.Equal(t, want == "", parseTraceEndpoint(&s, given) != nil, given)
		assert.Equal(t, want, s.Traces.URL)
	}
	for _, share := range []string{"-0.1", "1.1", "NaN", "5%"} {
		assert.Error(t, parseTraceSample(&Server{}, share), share)
	}
}
