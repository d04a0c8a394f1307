package drill

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

const repositoryRoot = "../.."

// s3Endpoint is a node as an S3 client sees it.
type s3Endpoint struct {
	*procs.Access
	address string
}

func s3Of(n *procs.Node) s3Endpoint { return s3Endpoint{n.Access(), n.S3} }

func (s *server) endpoint() s3Endpoint { return s3Endpoint{s.Access, s.s3} }

func (e s3Endpoint) url() string { return e.URL(e.address) }

// s3Node starts a cluster of one node.
func s3Node(t *testing.T, args ...string) s3Endpoint {
	t.Helper()
	return s3Of(startCluster(t, procs.Options{Nodes: 1, Args: args}).Nodes[0])
}

// s3Nodes starts a secure and a plain node, and returns them by their schemes.
func s3Nodes(t *testing.T) map[string]s3Endpoint {
	const reason = "S3 clients sign and frame their bodies differently without TLS"
	plain := startCluster(t, procs.Options{Nodes: 1, Plain: reason})
	return map[string]s3Endpoint{"https": s3Node(t), "http": s3Of(plain.Nodes[0])}
}

// shell prepares a script that runs in an empty directory. It finds the node in $URL and $HOST, the authority in $CA
// and the directory .ci/s3 in $CLIENTS.
func (e s3Endpoint) shell(t *testing.T, within time.Duration, script string, env ...string) *exec.Cmd {
	t.Helper()
	clients, err := filepath.Abs(repositoryRoot + "/.ci/s3")
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), within)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "sh", "-exc", script)
	cmd.Dir, cmd.WaitDelay = t.TempDir(), procs.Timeout
	inherited := slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "AWS_") })
	cmd.Env = slices.Concat(inherited, env, []string{
		"URL=" + e.url(), "HOST=" + e.address, "CA=" + e.CAFile, "CLIENTS=" + clients,
		"AWS_ACCESS_KEY_ID=" + e.AccessKey, "AWS_SECRET_ACCESS_KEY=" + e.SecretKey, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_CONFIG_FILE=" + cmd.Dir + "/none", "RCLONE_CONFIG=" + cmd.Dir + "/none",
	})
	return cmd
}

func succeeds(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// canRun reports whether a client of .ci/s3/have is installed.
func canRun(t *testing.T, clients ...string) bool {
	t.Helper()
	out, err := exec.Command("sh", append([]string{repositoryRoot + "/.ci/s3/have"}, clients...)...).CombinedOutput()
	if err != nil {
		require.Contains(t, string(out), "is missing")
		missingTool(t, "%s", out)
	}
	return err == nil
}

// s3Tree makes a directory with small files, an empty one, odd names and a file that clients send in parts.
func s3Tree(t *testing.T, small int) string {
	t.Helper()
	tree := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(tree, "a", "b"), 0o755))
	sizes := map[string]int{"with space & ü": 1, "1+1=2 100%41": 2, "large": 11<<20 + 1}
	for i := range small {
		sizes[fmt.Sprint("a/b/", i)] = i * 1000
	}
	for name, size := range sizes {
		require.NoError(t, os.WriteFile(filepath.Join(tree, name), random(size), 0o644))
	}
	return tree
}

// s3Scripts store the files of $TREE in $BUCKET, and bring them back as ./back.
var s3Scripts = map[string]string{
	"aws": `aws="aws --region us-east-1 --endpoint-url $URL ${CA:+--ca-bundle $CA}"
$aws s3api create-bucket --bucket $BUCKET
$aws s3 sync --only-show-errors --storage-class STANDARD_IA $TREE s3://$BUCKET/t
$aws s3api head-object --bucket $BUCKET --key t/large | grep STANDARD_IA
$aws s3 sync --only-show-errors s3://$BUCKET/t back`,
	"boto3":      `env ${CA:+AWS_CA_BUNDLE=$CA} SSL_CERT_FILE=$CA python3 $CLIENTS/roundtrip.py`,
	"javascript": `NODE_EXTRA_CA_CERTS=$CA node $CLIENTS/roundtrip.mjs`,
	"minio-go":   `SSL_CERT_FILE=$CA $CLIENTS/../../bin/s3-minio`,
	"rclone": `export RCLONE_CONFIG_T_TYPE=s3 RCLONE_CONFIG_T_PROVIDER=Other RCLONE_CONFIG_T_ENDPOINT=$URL
export RCLONE_CONFIG_T_ENV_AUTH=true ${CA:+RCLONE_CA_CERT=$CA}
rclone sync --s3-upload-cutoff 10M --s3-chunk-size 5M $TREE t:$BUCKET/t
rclone touch t:$BUCKET/t/large
rclone check --download $TREE t:$BUCKET/t
rclone sync t:$BUCKET/t back`,
	"restic": `export RESTIC_PASSWORD=x RESTIC_REPOSITORY=s3:$URL/$BUCKET
restic="restic --no-cache ${CA:+--cacert $CA}"
$restic init
echo pruned | $restic backup --stdin
(cd $TREE && $restic backup .)
$restic forget --group-by host --keep-last 1 --prune
$restic check --read-data
$restic restore --no-lock latest --target back`,
	"s3cmd": `tls=${CA:+--ca-certs=$CA}
s3cmd="s3cmd --host=$HOST --host-bucket= ${tls:---no-ssl} --access_key=$AWS_ACCESS_KEY_ID"
		s3cmd="$s3cmd --secret_key=$AWS_SECRET_ACCESS_KEY"
$s3cmd mb s3://$BUCKET
$s3cmd --multipart-chunk-size-mb=5 sync $TREE/ s3://$BUCKET/t/
mkdir back && $s3cmd sync s3://$BUCKET/t/ back/`,
	// The namespaces take the mounts and their processes with them. The second mount has nothing cached.
	"s3fs": `mkdir in out
CURL_CA_BUNDLE=$CA unshare --mount --pid --kill-child sh -exc '
options=url=$URL,use_path_request_style,multipart_size=5
s3fs mounted in -o $options
cp -r $TREE in/first
chmod 600 in/first/large
mv in/first in/second
s3fs mounted out -o $options
test "$(ls out) $(stat -c %a out/second/large)" = "second 600"
cp -r out/second back
umount in out'`,
}

func TestS3_ClientsBringBackWhatTheyStored(t *testing.T) {
	tree, nodes := s3Tree(t, 6), s3Nodes(t)
	for _, e := range nodes {
		_, err := e.sdk().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new("mounted")}) // s3fs creates none
		require.NoError(t, err)
	}
	for name, script := range s3Scripts {
		if !canRun(t, name) {
			continue
		}
		for scheme, e := range nodes {
			t.Run(name+"/"+scheme, func(t *testing.T) {
				t.Parallel()
				succeeds(t, e.shell(t, 3*procs.Timeout, script+"\ndiff -r $TREE back", "TREE="+tree, "BUCKET="+name))
			})
		}
	}
}

func TestS3_TheLinesOfTheGuideWorkOnANewNode(t *testing.T) {
	if !canRun(t, "rclone", "boto3") {
		return
	}
	guide, err := os.ReadFile(repositoryRoot + "/docs/operations/try.md")
	require.NoError(t, err)
	lines := regexp.MustCompile("export AWS_ACCESS_KEY_ID[^`]*").FindString(string(guide))
	e := startPlain(t, "the guide starts a node without any flag", t.TempDir()).endpoint()
	const prepare = "unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY; mkdir my-model; echo 1 >my-model/a\n" +
		"echo 2 >weights.bin\n"
	succeeds(t, e.shell(t, procs.Timeout, prepare+strings.ReplaceAll(lines, "127.0.0.1:8890", e.address)))
	require.Equal(t, "1\n", string(read(t, e.sdk(), "models", "my-model/a")))
	require.Equal(t, "2\n", string(read(t, e.sdk(), "models", "w")))
}
