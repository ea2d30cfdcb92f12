package runbooks_test

import (
	"path"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestTheOrderInWhichARecoveryAppliesASite(t *testing.T) {
	tasks := map[string]string{
		"ready":  `task "preflight" "ready" { for = "running" }`,
		"form":   `task "cluster_create" "form" {}`,
		"net":    "task \"network\" \"net\" {\nbridge \"vmbr1\" {}\n}",
		"tied":   "task \"network\" \"tied\" {\nbridge \"vmbr2\" { comment = task.form.cluster }\n}",
		"local":  `task "storage" "local" { content = ["iso"] }`,
		"ops":    `task "user_group" "ops" {}`,
		"ann":    `task "user" "ann" { id = "ann@pve" }`,
		"anns":   `task "pool" "anns" { comment = task.ann.id }`,
		"prod":   `task "pool" "prod" { guests = [100] }`,
		"db":     `task "pool" "db" { id = "prod/db" }`,
		"own":    `task "pool" "own" { comment = self.name }`,
		"script": `task "command" "script" { run = "true" }`,
	}
	options := runbooks.Options{Modules: module.NewRegistry(modules.All()...), Runbook: "recover", Cluster: "a"}
	for written, want := range map[string]string{
		"ready form local ann net": "net ready form local start ann",
		"prod db own":              "own prod db start",
		"local net":                "net local start",
		"script form net":          "script net form start",
		"form tied net":            "form tied net start",
		"ops script ann":           "ops script start ann",
		"ops ann anns":             "ops ann anns start",
	} {
		var text strings.Builder
		for name := range strings.FieldsSeq(written) {
			text.WriteString(tasks[name] + "\n")
		}
		cluster := "cluster \"a\" {\nnode \"a1\" { address = \"192.0.2.1\" }\n}\n"
		doc, problems := load(t, cluster+site("cluster = cluster.a", text.String()), options)
		require.Empty(t, problems, written)
		book, problems := doc.Runbook("recover")
		require.Empty(t, problems, written)
		var order []string
		for _, task := range book.Tasks() {
			if name := path.Base(task.Path); tasks[name] != "" || name == "start" {
				order = append(order, name)
			}
		}
		require.Equal(t, want, strings.Join(order, " "), written)
	}
}
