package runbooks_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func siteWithCommand(body string) string {
	return twoHosts + `variable "v" { default = { port = 8080, version = 8.10 } }
runbook "r" {
hosts = [host.a, host.b]
task "command" "c" {
` + body + "\n}\n}\n"
}

func TestNumbersBecomeTextUnlessTheirSpellingWouldChange(t *testing.T) {
	const refused = ""
	for expr, want := range map[string]string{
		`"${var.v.port}"`: "8080", `var.v.port - 1`: "8079", `1.5`: "1.5", `-3`: "-3", `true`: "true", `8.10 == 8.1`: "true",
		`2.50 * 2`: "5", `yamldecode("8.1")`: "8.1", `tostring(8.10)`: "8.1",
		`0644`: refused, `8.10`: refused, `9.0`: refused, `12e3`: refused, `8000-8100`: refused, `2027 - 02 - 01`: refused,
		`"${var.v.version}"`: refused, `[for x in toset([8.10]) : x][0]`: refused, `yamldecode("8.10")`: refused,
	} {
		t.Run(expr, func(t *testing.T) {
			doc, diags := load(t, siteWithCommand("run = "+expr), runbooks.Options{})
			if want == refused {
				require.ErrorContains(t, diags, "would change as text")
				return
			}
			require.False(t, diags.HasErrors(), "%v", diags)
			rb, _ := doc.Runbook("r")
			require.Equal(t, want, argsOf[commandArgs](t, rb, "c", "a", nil).Run)
		})
	}
}

func TestMistakesWithOtherHosts(t *testing.T) {
	for setting, want := range map[string]string{
		`when = host.b.facts.kernal == ""`:     `host.b.facts has no attribute "kernal"`,
		`hosts = host.b.facts.kernel`:          "Facts not available here",
		`delegate_to = self.facts.kernel`:      "Delegate not known",
		`delegate_to = { a = "b" }[self.name]`: "This applies to b",
		`delegate_to = "${self.name}x"`:        "No such host",
	} {
		_, diags := load(t, siteWithCommand("run = \"true\"\n"+setting), runbooks.Options{Facts: testFacts})
		require.ErrorContains(t, diags, want)
	}
}

func TestFileset(t *testing.T) {
	for args, want := range map[string]string{
		`".", "*.txt"`: `["hello.txt"]`, `".", "**/*.txt"`: `["hello.txt","sub/deep.txt"]`, `"sub", "**"`: `["deep.txt"]`,
		`".", "{s?b/*,[!a]*.bin}"`: `["binary.bin","sub/deep.txt"]`, `".", "sub"`: `[]`, `"missing", "*"`: `[]`,
		`".", "["`: "", `"sub", "{x,..}/*"`: "", `"hello.txt", "*"`: "",
		`".", "{a"`: "", `".", "a}"`: "", `".", "{a,b}}"`: "", `".", "a}{b"`: "", `".", "a\\}"`: `[]`, `".", "[h}]*.txt"`: `["hello.txt"]`,
	} {
		got, problems := echo(t, "fileset("+args+")")
		require.Equal(t, want, got, "%s: %s", args, problems)
	}
}

func TestFilesetIsPartOfTheDigest(t *testing.T) {
	digest := func(names string) string {
		files := map[string]string{"site.hcl": siteWithCommand(`run = join(" ", fileset("d", "*.conf"))`)}
		for name := range strings.FieldsSeq(names) {
			files["d/"+name] = ""
		}
		doc, diags := loadFiles(t, files, runbooks.Options{})
		require.False(t, diags.HasErrors(), "%v", diags)
		return doc.Digest(nil)
	}
	require.Equal(t, digest("a.conf"), digest("a.conf other"))
	require.NotEqual(t, digest("a.conf"), digest("a.conf b.conf"))
}

func TestATaskHasNoArgumentsWithoutItsDelegate(t *testing.T) {
	doc, diags := load(t, siteWithCommand(`run = "true"
hosts = host.a
delegate_to = { a = "b" }[self.name]`), runbooks.Options{})
	require.False(t, diags.HasErrors(), "%v", diags)
	rb, _ := doc.Runbook("r")
	host, _ := doc.Site.Host("b")
	_, _, diags = findTask(rb.Steps, "c").Args(engine.Scope{Host: &host})
	require.True(t, diags.HasErrors())
}
