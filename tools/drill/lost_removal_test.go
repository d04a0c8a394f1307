package drill

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestManaged_ARecoveryUndoesNoRemovalAndNoWithdrawal(t *testing.T) {
	for _, lost := range []string{"removal", "withdrawal", "rotation"} {
		t.Run(lost, func(t *testing.T) {
			nodes := managedCluster(t, 3)
			first, second, third, oldCA := nodes[0], nodes[1], nodes[2], string(nodes[0].file(managedCA))
			if lost == "withdrawal" {
				first.soon("access", "ca", "rotate")
			}
			// The first node later gets these volumes and this log back, so its archive lacks the change.
			first.awaitJournal()
			first.kill()
			earlier := t.TempDir()
			require.NoError(t, os.CopyFS(earlier, os.DirFS(first.dir)))
			first.restart().ready()
			switch lost {
			case "removal":
				third.kill()
				first.soon("workers", "remove", third.host, "--force")
			case "withdrawal":
				first.soon("access", "ca", "withdraw")
			case "rotation":
				first.soon("access", "ca", "rotate", "--withdraw")
			}
			for _, n := range nodes {
				n.kill()
			}
			for _, name := range []string{"tls/node.json", "sealing.keys", "node.yaml"} {
				require.NoError(t, os.Rename(first.path(name), earlier+"/"+name))
			}
			first.dir = earlier
			first.offline("recover", "--discard-log", "--yes")
			second.offline("recover", "--worker", "--discard-log", "--yes")
			first.restart().ready()
			second.restart().ready().hasFile()
			if lost == "removal" { // only the second node knows of it
				first.await("the removal", func() bool {
					return strings.Contains(first.log.String(), "repeated the removal")
				})
				third.offline("recover", "--worker", "--discard-log", "--yes")
				third.restart().exits("permanently removed")
				return
			}
			require.NotContains(t, string(first.file(managedCA))+string(second.file(managedCA)), oldCA)
			require.NotContains(t, first.soon("access", "ca", "show", "--pem"), oldCA)
		})
	}
}
