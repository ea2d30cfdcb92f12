package runbooks_test

import (
	"testing"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAMissingKeyIsToldWithThoseThatThereAre(t *testing.T) {
	const (
		blocks  = "locals { rows = csvdecode(file(\"data\")) }\nsecret \"s\" { file = \"data\" }\n"
		columns = `Available keys: "IP address" and "Name".`
		meant   = columns + ` Did you mean "Name"?`
	)
	for expr, want := range map[string]string{
		`local.rows[0].name`:                  meant,
		`local.rows[0]["name"]`:               meant,
		`csvdecode(file("data"))[0].name`:     meant,
		`[for r in local.rows : r.name][0]`:   meant,
		`tomap(local.rows[0]).name`:           meant,
		`local.rows[0][lower("ID")]`:          columns,
		`yamldecode("a: {Port: 1}").a.port.x`: `Available keys: "Port".`,
		`local.rows[7].name`:                  "",
		`csvdecode(secret.s)[0].name`:         "",
	} {
		files := map[string]string{"site.hcl": hostWith(expr) + blocks, "data": "Name;IP address\nweb;192.0.2.7\n"}
		_, diags := loadFiles(t, files, runbooks.Options{ResolveSecrets: true})
		require.True(t, diags.HasErrors(), expr)
		assert.ErrorContains(t, diags, want, expr)
		if want == "" {
			assert.NotContains(t, diags.Error(), "IP address", expr)
		}
	}
}
