package monitor

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func actorsCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "actors",
		Short: "Show the supervised actors of each node",
		Long: `Prints the running actors of each reachable node as a tree. RESTARTS counts the failures
of an actor since its parent started it. MAILBOX is the number of messages that wait for it.`,
		Example: "  tiercel inspect actors\n  tiercel inspect actors --output json",
	}, func(c *cli.Call) error {
		list, err := c.Conn.Actors(c.Context())
		return c.Show(list, err, func() { _ = printActors(c, list) }) // c records write errors
	})
}

// printActors prints each actor below its closest ancestor. The root of each tree is shown as its node.
func printActors(out io.Writer, list api.Actors) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ACTOR\tRESTARTS\tMAILBOX")
	var printTree func(rest []api.Actor, parent, indent string)
	printTree = func(rest []api.Actor, parent, indent string) {
		for len(rest) > 0 {
			top := rest[0]
			end := 1
			for end < len(rest) && rest[end].Node == top.Node && strings.HasPrefix(rest[end].Path, top.Path+"/") {
				end++
			}
			name := strings.TrimPrefix(top.Path, parent)
			branch := "├── "
			below := "│   "
			if parent == "" {
				name = cmp.Or(top.NodeName, top.Node)
				branch = ""
				below = ""
			} else if end == len(rest) {
				branch = "└── "
				below = "    "
			}
			fmt.Fprintf(w, "%s%s%s\t%d\t%d\n", indent, branch, name, top.Restarts, top.Mailbox)
			printTree(rest[1:end], top.Path+"/", indent+below)
			rest = rest[end:]
		}
	}
	// printTree needs each actor to be followed directly by its descendants. Comparing whole paths would put "a-b"
	// between "a" and "a/c".
	slices.SortStableFunc(list.Actors, func(a, b api.Actor) int {
		return cmp.Or(cmp.Compare(a.NodeName, b.NodeName), cmp.Compare(a.Node, b.Node),
			slices.Compare(strings.Split(a.Path, "/"), strings.Split(b.Path, "/")))
	})
	printTree(list.Actors, "", "")
	for _, node := range list.Unreachable {
		fmt.Fprintf(w, "%s does not respond\n", node)
	}
	return w.Flush()
}
