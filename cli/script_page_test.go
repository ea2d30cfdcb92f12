package cli_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// typePage is the command "page FILE PROGRAM". It runs the lines of a page's sh blocks that start with PROGRAM, in the current folder,
// and approves their plans. Its standard output is theirs.
func typePage(ts *testscript.TestScript, _ bool, args []string) {
	examples := ts.Getenv("EXAMPLES")
	var output strings.Builder
	for _, block := range regexp.MustCompile("(?ms)^```sh\n(.*?)^```").FindAllStringSubmatch(ts.ReadFile(filepath.Join(examples, "..", args[0])), -1) {
		for line := range strings.Lines(block[1]) {
			line, _, _ = strings.Cut(line, "#")
			switch words := strings.Fields(line); {
			case len(words) < 2:
			case words[0] == args[1]:
				offline := slices.Contains([]string{"lab", "runs", "validate"}, words[1]) || slices.Contains(words, "--example")
				if !offline && !slices.Contains(words, "--lab") {
					ts.Fatalf("would connect to real hosts: %s", line)
				}
				if words[1] == "apply" || words[1] == "run" {
					words = slices.Insert(words, 2, "--auto-approve")
				}
				ts.Logf("$ %s", line)
				ts.Check(ts.Exec("pxrun", words[1:]...))
				output.WriteString(ts.ReadFile("stdout"))
			}
		}
	}
	_, err := ts.Stdout().Write([]byte(output.String()))
	ts.Check(err)
}
