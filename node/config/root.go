package config

import (
	"errors"
	"fmt"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
)

// RootKey returns the key of --root-access-key. Like a key of the token file, it is not stored in the cluster.
func (s *Server) RootKey() access.Key {
	return access.Key{
		Entry:  access.Entry{Name: "root", Role: model.RoleAdmin, Cluster: true},
		Access: s.RootAccessKey, Secret: s.RootSecretKey,
	}
}

// rootNames replaces the fields of the token file in an error with the names of the settings.
var rootNames = strings.NewReplacer("access_key", "root-access-key", "secret_key", "root-secret-key")

func checkRootKey(s *Server) (problems []error) {
	if s.RootAccessKey == "" && s.RootSecretKey == "" {
		return nil
	}
	if s.AuthTokens != "" {
		problems = append(problems,
			errors.New("root-access-key and auth-tokens: give only one of them; the token file can hold keys, too"))
	}
	key := s.RootKey()
	for _, problem := range key.Check() {
		problems = append(problems, errors.New(rootNames.Replace(problem.Error())))
	}
	return problems
}

func parseBuckets(s *Server, v string) error {
	s.Buckets = splitList(v)
	for _, name := range s.Buckets {
		if !model.IsNewBucketName(name) {
			return fmt.Errorf("%q is not a bucket name: use 3 to 63 lowercase letters, digits, dots and dashes", name)
		}
	}
	return nil
}
