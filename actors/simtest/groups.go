package simtest

// group is a pair of paths of one tier; moves happen within it, so a group is one
// object to the linearizability checker.
type group struct{ paths [2]string }

var groups = [...]group{
	{[2]string{"/models/a", "/models/b"}},     // tier 1
	{[2]string{"/sessions/a", "/sessions/b"}}, // tier 2
	{[2]string{"/cache/a", "/cache/b"}},       // tier 3
}

func pathOf(g, p int) string { return groups[g].paths[p] }
