package config

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/data/upstream"
)

// splitList splits at commas and spaces. It returns nil, and not an empty slice, for an empty list.
func splitList(v string) []string {
	return append([]string(nil), strings.Fields(strings.ReplaceAll(v, ",", " "))...)
}

func parseHubUpstream(s *Server, v string) (err error) {
	if v != "" {
		s.Hub.Upstream.URL, err = upstream.ParseURL(v)
	}
	return err
}

func parseHubAllow(s *Server, v string) error {
	s.Hub.Allow = splitList(v)
	for _, pattern := range s.Hub.Allow {
		if !mirroring.ValidPattern(pattern) {
			return fmt.Errorf("%q is not a pattern such as Qwen/*, datasets/allenai/c4 or gpt2; "+
				"the organization must have no *", pattern)
		}
	}
	return nil
}

func parseHubTenants(s *Server, v string) (err error) {
	s.Hub.Tenants = splitList(v)
	for _, tenant := range s.Hub.Tenants {
		err = errors.Join(err, model.CheckTenant(tenant))
	}
	return err
}

func parseHubMaxSize(s *Server, v string) (err error) {
	s.Hub.MaxBytes, err = ParseBytes(v)
	return err
}

// parseHubRefresh parses --hub-refresh. For "never" it leaves the interval at 0.
func parseHubRefresh(s *Server, v string) error {
	if v == "never" {
		return nil
	}
	return parseInterval(&s.Hub.Refresh, v, 100*time.Millisecond, 30*24*time.Hour)
}

// checkHub requires both settings or neither: the hub to mirror, and the patterns of the repositories that may be
// fetched from it.
func checkHub(s *Server) Problems {
	if (s.Hub.Upstream.URL == nil) != (len(s.Hub.Allow) == 0) {
		return Problems{errors.New("a mirror needs both hub-upstream and hub-allow")}
	}
	return nil
}
