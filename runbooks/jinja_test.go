package runbooks_test

import (
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestJinjaInATemplateFileIsReported(t *testing.T) {
	task := func(module, source string) string {
		return runbookText("r", `hosts = "all"`, `task "`+module+`" "t" {`, `path = "/etc/${self.name}"`, source, "}")
	}
	users := []string{
		task("template", "source = \"conf.tpl\"\nvars = { port = self.vars.n }"),
		task("file", `content = templatefile("conf.tpl", { port = self.vars.n })`),
		`locals { text = templatefile("conf.tpl", { port = 1 }) }`,
	}
	options := runbooks.Options{Modules: module.NewRegistry(modules.All()...)}
	for text, line := range map[string]int{
		"# head\nport {{ port }}\n":               2,
		"{{ port | default(22) }}":                1,
		"\r\n\r\n{%- if tls %}on{% endif %}":      3,
		"${port}\n{{ inventory_hostname }}":       2,
		"port ${port}":                            0,
		"${port} {{ title }} {% if x %}":          0,
		"{{ range .Alerts }}{{ .Name }}{{ end }}": 0,
		"{{#if error}}{{ error }}{{/if}}":         0,
		"{{guestname}} on {{node}}":               0,
		`{"a":{"b":1}} printf '{%s}'`:             0,
	} {
		for _, user := range users {
			_, diags := loadFiles(t, map[string]string{"site.hcl": twoHosts + user, "conf.tpl": text}, options)
			if line == 0 {
				require.Empty(t, diags, text)
				continue
			}
			require.Len(t, diags, 1, text)
			require.Equal(t, "Jinja syntax", diags[0].Summary)
			require.Equal(t, "conf.tpl", filepath.Base(diags[0].Subject.Filename))
			require.Equal(t, line, diags[0].Subject.Start.Line)
		}
	}
}
