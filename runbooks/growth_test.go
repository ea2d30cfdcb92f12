package runbooks_test

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

// repeatedSite repeats steps in one runbook, and blocks at the top level. # is the number of a repetition, @ the one before.
type repeatedSite struct{ name, steps, blocks string }

var repeatedSites = []repeatedSite{
	{name: "tasks", steps: `task "command" "t#" {
  run  = "echo ${self.name} ${var.v#}"
  when = task.t@.changed
  tags = ["tag#"]
}`, blocks: `variable "v#" { default = # }`},
	{name: "locals", steps: `locals {
  n# = local.n@ + local.site#
  r# = task.t@.stdout
}
task "command" "t#" { run = "echo ${local.n#} ${local.r#}" }`, blocks: `locals { site# = # }`},
	{name: "blocks", steps: `block "b#" {
  when = task.t@.changed
  task "command" "t#" { run = "true" }
  rescue {
    task "command" "r#" { run = "true" }
  }
}`},
	{name: "runbooks", steps: `task "r#" "t#" { n = self.vars.n }`, blocks: `locals { site# = # }
runbook "r#" {
  argument "n" { type = number }
  locals { sum = arg.n + local.site# }
  task "command" "print" { run = "echo ${local.sum}" }
}`},
}

func (g repeatedSite) text(tasks int) string {
	var steps, blocks strings.Builder
	for i := range tasks {
		numbers := strings.NewReplacer("#", strconv.Itoa(i+1), "@", strconv.Itoa(i))
		steps.WriteString(numbers.Replace(g.steps) + "\n")
		blocks.WriteString(numbers.Replace(g.blocks) + "\n")
	}
	return twoHosts + blocks.String() + `runbook "site" {
hosts = [host.a, host.b]
locals { n0 = self.vars.n }
task "command" "t0" { run = "true" }
` + steps.String() + "}\n"
}

func processorTime(b *testing.B) time.Duration {
	b.Helper()
	var usage syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkValidateGrowth has the target that 3,000 tasks take at most 12 times as long as 300.
func BenchmarkValidateGrowth(b *testing.B) {
	for _, site := range repeatedSites {
		for _, tasks := range []int{300, 3000} {
			b.Run(fmt.Sprintf("%s/%d", site.name, tasks), func(b *testing.B) {
				text := site.text(tasks)
				b.ReportAllocs()
				start := processorTime(b)
				for b.Loop() {
					if _, diags := load(b, text, runbooks.Options{CheckUnused: true}); diags.HasErrors() {
						b.Fatal(diags)
					}
				}
				b.ReportMetric(float64((processorTime(b)-start).Milliseconds())/float64(b.N), "cpu-ms/op")
			})
		}
	}
}
