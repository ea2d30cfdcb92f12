package runbooks_test

import (
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestExclusionAppliesToTheWholeHostList(t *testing.T) {
	for list, want := range map[string]string{
		`["*", "!b"]`: "a", `["!b", host.b, host.a]`: "a", `["!a"]`: "b", `[[], "!a"]`: "", `["all,!a", "a", "b"]`: "b a", `"!b, all"`: "a",
	} {
		doc, diags := load(t, twoHosts+`group "picked" { hosts = `+list+` }`, runbooks.Options{})
		require.False(t, diags.HasErrors(), "%s: %v", list, diags)
		group, _ := doc.Site.Group("picked")
		require.Equal(t, want, strings.Join(group.Hosts, " "), list)
	}
}

func TestListVariableTakesTheTypeOfItsDefault(t *testing.T) {
	for text, want := range map[string]string{"[8080]": "[8080]", "8080": "[8080]", "80, 443\r": "[80,443]"} {
		doc, diags := load(t, "variable \"ports\" { default = [1] }\n"+hostWith("jsonencode(var.ports)"), runbooks.Options{Environ: []string{"PXRUN_VAR_ports=" + text}})
		require.Empty(t, diags)
		require.Equal(t, want, hostOf(t, doc, "a").Vars["x"].AsString())
	}
}

func hostWith(expr string) string {
	return "host \"a\" {\naddress = \"192.0.2.1\"\nvars = { x = " + expr + " }\n}\n"
}

func TestFilesFromWindowsAreReadOrNamed(t *testing.T) {
	id, err := age.GenerateHybridIdentity()
	require.NoError(t, err)
	const sealed = "secret \"s\" {\nage_file = \"data\"\nidentity = \"id\"\n}"
	for _, c := range []struct{ block, expr, data, problem string }{
		{expr: `file("data")`, data: "\ufeffhunter2"},
		{expr: `jsondecode(file("data")).a`, data: "\ufeff{\"a\": \"hunter2\"}"},
		{expr: `csvdecode(file("data"))[0].a`, data: "\ufeffa;b\r\nhunter2;1\r\n"},
		{expr: `yamldecode(file("data")).y`, data: "# note\ry: hunter2"},
		{block: "# Z\xfcrich\rlocals { a = \"hunter2\" }", expr: "local.a"},
		{block: `secret "s" { file = "data" }`, expr: "secret.s", data: "\ufeffhunter2\r\n"},
		{block: `secret "s" { file = "data" }`, expr: "secret.s", data: "h\x00u\x00n\x00", problem: "data: the text has a NUL byte"},
		{block: `secret "s" { file = "data" }`, expr: "secret.s", data: "\xff\xfeh\x00u\x00n\x00t\x00e\x00r\x002\x00\r\x00\n\x00"},
		{block: sealed, expr: "secret.s", data: "\ufeffage-encryption.org/v1\n", problem: "age -o FILE"},
		{block: `secret "s" { file = "data" }`, expr: "secret.s", data: "hunter2 \n\n", problem: "White space"},
		{block: sealed, expr: "secret.s", data: "\ufeff" + strings.ReplaceAll(seal(t, "hunter2", true, id.Recipient()), "\n", "\r\n")},
		{block: sealed, expr: "secret.s", data: "hunter2\n", problem: "not encrypted"},
		{block: sealed, expr: "secret.s", data: "age-encryption.org/v1\nhunter2\n", problem: "damaged"},
	} {
		files := map[string]string{"site.hcl": hostWith(c.expr) + c.block, "data": c.data, "id": "\ufeff" + id.String() + "\r\n"}
		doc, diags := loadFiles(t, files, runbooks.Options{ResolveSecrets: true})
		if c.problem != "" {
			require.ErrorContains(t, diags, c.problem)
			require.NotContains(t, diags.Error(), "hunter2")
			continue
		}
		require.Empty(t, diags, c.expr)
		got, _ := hostOf(t, doc, "a").Vars["x"].Unmark()
		require.Equal(t, "hunter2", got.AsString(), c.expr)
	}
}
