package runbooks_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

const siteWithLibraries = twoHosts + `
library "x" { source = "./x" }
library "y" { source = "y" }
variable "size" { default = 1 }
secret "token" { env = "TOKEN" }
locals {
  word    = "site"
  private = "p"
}
runbook "own" {
  hosts = host.a
  task "command" "own" { run = "${local.word} ${file("${library.y.path}/text")}" }
}
runbook "site" {
  hosts = host.a
  task "x.main" "x" {}
}
`

const libraryOfWords = `
locals {
  word = local.read
  read = file("text")
}
runbook "main" {
  block "all" {
    task "say" "inner" {}
  }
}
runbook "say" {
  locals { text = self.name == "" ? "" : local.word }
  task "command" "say" { run = local.text }
}
`

func loadLibraries(t *testing.T, edits map[string]string) (*runbooks.Document, diag.List) {
	t.Helper()
	files := map[string]string{
		"site.hcl": siteWithLibraries, "text": "of the site",
		"x/lib.hcl": libraryOfWords, "x/text": "of x", "y/lib.hcl": libraryOfWords, "y/text": "of y",
	}
	maps.Copy(files, edits)
	upload := define[struct {
		Source schema.Path `hcl:"source" doc:"A local file."`
	}, none]("upload", module.PerHost)
	return loadFiles(t, files, runbooks.Options{Modules: testModules().With(upload), CheckUnused: true, Version: "1.0.0"})
}

func TestLibrariesKeepTheirNamesAndPathsApart(t *testing.T) {
	doc, problems := loadLibraries(t, map[string]string{
		"more.hcl": runbookText("main", `hosts = host.a`, `task "x.main" "x" {}`, `task "y.main" "y" {}`, `task "own" "z" {}`),
	})
	require.Empty(t, problems)
	require.Equal(t, []string{"main", "own", "site"}, doc.RunbookNames())
	require.Len(t, doc.LibraryRunbooks, 4)
	rb, _ := doc.Runbook("main")
	for task, want := range map[string]string{"x.inner.say": "of x", "y.inner.say": "of y", "z.own": "site of y"} {
		require.Equal(t, want, argsOf[commandArgs](t, rb, task, "a", nil).Run)
	}
}

func TestALibraryReachesNothingOfTheSite(t *testing.T) {
	run := func(expr string) string { return runbookText("main", `task "command" "c" { run = `+expr+` }`) }
	for text, want := range map[string]string{
		run(`var.size`):                    "cannot read var.size",
		run(`jsonencode(var)`):             "cannot read var",
		run(`secret.token`):                "cannot read secret.token",
		run(`library.y.path`):              "cannot read library.y.path",
		run(`local.private`):               `no local value "private"`,
		run(`local[lower("PRIVATE")]`):     "lib.hcl:2",
		run(`env("TOKEN")`):                "cannot read the environment",
		run(`one(fileset("../y", "t*"))`):  "outside the library",
		run(`file("../text")`):             "outside the library",
		run(`fileexists("../y/text")`):     "outside the library",
		run(`templatefile("../text", {})`): "outside the library",

		runbookText("main", `task "upload" "u" { source = "../text" }`):          "outside the library",
		runbookText("main", `task "upload" "u" { source = abspath("../text") }`): "outside the library",
		runbookText("main", `task "own" "o" {}`):                                 "not part of this library",
		runbookText("main", `task "y.say" "o" {}`):                               "not part of this library",
		runbookText("main", `task "main" "o" {}`):                                "would contain itself",
		runbookText("main", `task "apply_runbook" "o" { name = "own" }`):         `no runbook "x.own"`,
		runbookText("mian"): `has no runbook or module "main"`,

		`locals { a = var.size }`:               "cannot read var.size",
		`module "m" { source = "../text" }`:     "outside the library",
		`runbook "r" { script = "../text" }`:    "outside the library",
		`host "h" { address = "192.0.2.9" }`:    "cannot declare host",
		`cluster "c" {}`:                        "cannot declare cluster",
		`secret "s" { env = "S" }`:              "cannot declare secret",
		`schedule "s" {}`:                       "cannot declare schedule",
		`hook "site" "between_nodes" {}`:        "cannot declare hook",
		`library "z" { source = "../y" }`:       "cannot declare library",
		"pxrun {\nssh { user = \"u\" }\n}":      "cannot declare ssh",
		`pxrun { required_version = ">= 9.0" }`: "Incompatible version",
	} {
		_, problems := loadLibraries(t, map[string]string{"x/lib.hcl": text})
		require.Contains(t, fmt.Sprint(problems.Errs()), want, text)
	}
}

func TestOnlyTheSiteCanGiveALibraryAPath(t *testing.T) {
	for argument, refused := range map[string]bool{`from = abspath("text")`: false, `from = abspath(self.name)`: false, ``: true} {
		_, problems := loadLibraries(t, map[string]string{
			"more.hcl": runbookText("more", `hosts = host.a`, `task "x.copy" "c" { `+argument+` }`),
			"a":        "of the host",
			"x/copy.hcl": runbookText("copy", `argument "from" { default = abspath("../text") }`,
				`task "upload" "u" { source = arg.from }`, `task "command" "c" { run = file(arg.from) }`),
		})
		require.Equal(t, refused, problems.HasErrors(), "%v", problems)
	}
}

func TestAnUnusableSourceGetsOneError(t *testing.T) {
	const url = "source = \"https://git.invalid/a\"\n"
	for body, want := range map[string]string{
		`source = "gone"`:              "Library not found",
		url:                            "Library not pinned",
		`source = "git@git.invalid:a"`: "Library not pinned",
		url + `commit = "main"`:        "Library not pinned",
		url + `commit = "1234567"`:     "Library not pinned",
		url + `commit = "` + strings.Repeat("a", 40) + `"`: "pxrun fetch more.hcl",
		url + `folder = "../a"`:                            "inside the source",
		`source = "git::https://git.invalid/a?ref=v1"`:     "Set the arguments \"commit\" and \"folder",
		`source = local.word`:                              "without references",
		`source = "."`:                                     "the site's own folder",
	} {
		_, problems := loadLibraries(t, map[string]string{"more.hcl": "library \"z\" {\n" + body + "\n}\n" +
			runbookText("more", `hosts = host.a`, `task "z.main" "z" {}`, `task "upload" "u" { source = "${library.z.path}/a" }`,
				`task "command" "c" { run = "echo ${task.z.changed}" }`) +
			"schedule \"s\" {\nrunbook = runbook.z.main\ncron = \"0 2 * * *\"\n}\n"})
		require.Len(t, problems, 1, body)
		require.ErrorContains(t, problems, want, body)
	}
}

func TestARunDependsOnAllFilesOfTheLibrariesThatItUses(t *testing.T) {
	sources := func(runbook string, edits map[string]string) map[string]string {
		doc, problems := loadLibraries(t, edits)
		require.Empty(t, problems)
		rb, _ := doc.Runbook(runbook)
		return doc.Sources(rb, "salt")
	}
	require.Equal(t, sources("site", nil), sources("site", map[string]string{"y/new": "", "y/lib.hcl": ""}))
	require.Equal(t, sources("site", nil), sources("site", map[string]string{"site.hcl": strings.Replace(siteWithLibraries, `= "site"`, `= "s"`, 1)}))
	require.NotEqual(t, sources("site", nil), sources("site", map[string]string{"x/files/new": ""}))
	require.NotEqual(t, sources("own", nil), sources("own", map[string]string{"y/files/new": ""}))
}

// Each library has ten runbooks of ten tasks, and the site uses all of them.
func BenchmarkLoadLibraries(b *testing.B) {
	for _, tasks := range []int{300, 3000} {
		dir := b.TempDir()
		blocks, uses := twoHosts, []string{"hosts = host.a"}
		for lib := range tasks / 100 {
			blocks += fmt.Sprintf("library \"l%d\" { source = \"l%[1]d\" }\n", lib)
			text := "locals { word = \"w\" }\n"
			for book := range 10 {
				uses = append(uses, fmt.Sprintf(`task "l%d.r%d" "u%[1]d_%[2]d" {}`, lib, book))
				var lines []string
				for task := range 10 {
					lines = append(lines, fmt.Sprintf(`task "command" "t%d" { run = "${local.word} ${self.name}" }`, task))
				}
				text += runbookText(fmt.Sprint("r", book), lines...)
			}
			folder := filepath.Join(dir, fmt.Sprint("l", lib))
			require.NoError(b, os.Mkdir(folder, 0o700))
			require.NoError(b, os.WriteFile(folder+"/lib.hcl", []byte(text), 0o600))
		}
		require.NoError(b, os.WriteFile(dir+"/site.hcl", []byte(blocks+runbookText("site", uses...)), 0o600))
		b.Run(fmt.Sprint(tasks), func(b *testing.B) {
			for b.Loop() {
				_, problems := runbooks.Load(b.Context(), []string{dir}, runbooks.Options{Modules: testModules(), CheckUnused: true})
				require.Empty(b, problems)
			}
		})
	}
}

func TestAForgottenLibraryNameIsSuggested(t *testing.T) {
	_, problems := loadLibraries(t, map[string]string{"more.hcl": runbookText("more", `hosts = host.a`, `task "say" "s" {}`)})
	require.ErrorContains(t, problems, `Did you mean "x.say"?`)
}
