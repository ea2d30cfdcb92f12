package runbooks_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/runbooks"
)

// largeSite has 100 hosts and a runbook of 20 tasks, half of which depend on the host.
func largeSite() string {
	var b strings.Builder
	for i := range 100 {
		fmt.Fprintf(&b, "host \"h%d\" {\n  address = \"10.0.%d.%d\"\n  vars    = { n = %d, site = \"a\" }\n}\n", i, i/250, i%250+1, i)
	}
	b.WriteString("runbook \"large\" {\n  hosts = \"all\"\n")
	for i := range 20 {
		run := fmt.Sprintf("echo %d", i)
		if i%2 == 0 {
			run += " ${self.name} ${self.vars.n}"
		}
		fmt.Fprintf(&b, "  task \"command\" \"t%d\" {\n    run   = \"%s\"\n    words = [\"a\", \"b\"]\n    when  = self.name != \"h5\"\n  }\n", i, run)
	}
	b.WriteString("}\n")
	return b.String()
}

func BenchmarkLoad(b *testing.B) {
	dir := b.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "site.hcl"), []byte(largeSite()), 0o600); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if _, diags := runbooks.Load(context.Background(), []string{dir}, runbooks.Options{Modules: testModules()}); diags.HasErrors() {
			b.Fatal(diags)
		}
	}
}

// misspeltSite has n tasks, each of which refers to a task and a local value that do not exist.
func misspeltSite(n int) string {
	var locals, tasks strings.Builder
	for i := range n {
		fmt.Fprintf(&locals, "  value%d = %[1]d\n", i)
		fmt.Fprintf(&tasks, "  task \"command\" \"step%d\" {\n    run  = local.valeu%[1]d\n    when = task.setp%[1]d.changed\n  }\n", i)
	}
	return twoHosts + "locals {\n" + locals.String() + "}\nrunbook \"r\" {\n  hosts = host.a\n" + tasks.String() + "}\n"
}

func BenchmarkLoadMisspelt(b *testing.B) {
	for _, n := range []int{80, 800, 8000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			text := misspeltSite(n)
			for b.Loop() {
				if _, diags := load(b, text, runbooks.Options{}); !diags.HasErrors() {
					b.Fatal("no errors")
				}
			}
		})
	}
}

func BenchmarkEvaluate(b *testing.B) {
	doc, diags := load(b, largeSite(), runbooks.Options{})
	if diags.HasErrors() {
		b.Fatal(diags)
	}
	rb, _ := doc.Runbook("large")
	for b.Loop() {
		for _, s := range rb.Steps {
			t := s.(*engine.Task)
			for i := range rb.Site.Hosts {
				sc := engine.Scope{Host: &rb.Site.Hosts[i]}
				if _, _, diags := t.When(sc); diags.HasErrors() {
					b.Fatal(diags)
				}
				if _, _, diags := t.Args(sc); diags.HasErrors() {
					b.Fatal(diags)
				}
			}
		}
	}
}
