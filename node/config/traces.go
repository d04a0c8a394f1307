package config

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
)

// Traces says where OpenTelemetry traces go.
type Traces struct {
	URL   string  // with its path; empty: off
	Share float64 // of the requests without a traceparent header that are sampled
}

func parseTraceEndpoint(s *Server, v string) error {
	if v == "" {
		return nil
	}
	u, err := url.Parse(v)
	if err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return errors.New("must be the URL of an OTLP/HTTP receiver, such as http://localhost:4318")
	}
	if u.User != nil || u.RawQuery != "" {
		return errors.New("must have no password and no query; give credentials in OTEL_EXPORTER_OTLP_HEADERS")
	}
	if u.Path == "" || u.Path == "/" {
		u.Path = "/v1/traces"
	}
	s.Traces.URL = u.String()
	return nil
}

func parseTraceSample(s *Server, v string) error {
	if share, err := strconv.ParseFloat(v, 64); err == nil && share >= 0 && share <= 1 {
		s.Traces.Share = share
		return nil
	}
	return fmt.Errorf("%q is not a number from 0 to 1", v)
}
