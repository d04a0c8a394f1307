// Command versity runs the conformance suite of versitygw against $URL: the tests that its arguments name, or else the
// full flow with versioning. It prints one line with PASS or FAIL for each test.
package main

import (
	"context"
	"log"
	"os"

	"github.com/versity/versitygw/tests/integration"
)

func main() {
	conf := integration.NewS3Conf(
		integration.WithEndpoint(os.Getenv("URL")), integration.WithRegion("us-east-1"),
		integration.WithAccess(os.Getenv("AWS_ACCESS_KEY_ID")),
		integration.WithSecret(os.Getenv("AWS_SECRET_ACCESS_KEY")),
		integration.WithVersioningEnabled(),
	)
	run := integration.NewTestState(context.Background(), conf, false)
	if len(os.Args) == 1 {
		integration.TestFullFlow(run)
	}
	for _, name := range os.Args[1:] {
		test := integration.GetIntTests()[name]
		if test == nil {
			log.Fatalf("there is no test %q", name)
		}
		run.Run(test)
	}
	run.Wait()
}
