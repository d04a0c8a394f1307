package drill

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestGit_ACloneSaysWhatToUseInstead(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		missingTool(t, "git is not installed")
		return
	}
	node := cluster(t, 1).Nodes[0]
	endpoint := node.Server() + "/hub"
	clone := func(url string, options ...string) string {
		cmd := exec.CommandContext(t.Context(), "git", append(options, "clone", "--quiet", url, t.TempDir())...)
		// A prompt for a password fails with its own message. The user's proxies and credential helpers do not apply.
		cmd.Env = []string{
			"GIT_TERMINAL_PROMPT=0", "GIT_CONFIG_NOSYSTEM=1", "GIT_SSL_CAINFO=" + node.Access().CAFile,
			"PATH=" + os.Getenv("PATH"),
		}
		output, err := cmd.CombinedOutput()
		require.Error(t, err, "%s", output)
		assert.NotContains(t, string(output), "not found")
		assert.NotContains(t, string(output), "could not read")
		advice, _, _ := strings.Cut(string(output), "fatal:")
		return advice
	}
	source := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(source, "a"), []byte("content"), 0o600))

	for repo, directory := range map[string]string{
		"/acme/llm": "/models/acme/llm/", "/datasets/acme/words": "/datasets/acme/words/",
	} {
		advice := clone(endpoint + repo)
		assert.Contains(t, advice, "remote: Tiercel does not serve Git.")
		assert.Contains(t, advice, "export HF_ENDPOINT="+endpoint)
		assert.Contains(t, advice, "tiercel get "+directory+" DIR --release latest")

		// The advice is the same once the repository exists, and for every caller.
		tiercel(t, node, "put", source, strings.TrimSuffix(directory, "/"), "--release", "v1")
		token := node.Access().Token
		assert.Equal(t, advice, clone(endpoint+repo))
		assert.Equal(t, advice, clone(endpoint+repo+".git"))
		assert.Equal(t, advice, clone(endpoint+repo+"/"))
		assert.Equal(t, advice, clone(strings.Replace(endpoint, "//", "//user:"+token+"@", 1)+repo))
		for _, credentials := range []string{"Bearer " + token, "Bearer wrong", "Basic YTpi"} {
			assert.Equal(t, advice, clone(endpoint+repo, "-c", "http.extraHeader=Authorization: "+credentials))
		}

		target := filepath.Join(t.TempDir(), "copy")
		tiercel(t, node, "get", directory, target, "--release", "latest")
		assert.FileExists(t, filepath.Join(target, "a"))
	}
}
