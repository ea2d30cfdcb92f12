package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// refusalLimit is the processor time in which pxrun must refuse an input that is over a limit, in seconds.
const refusalLimit = 2

// refusal is an input that is over one limit.
type refusal struct {
	name    string
	command string
	files   map[string]string
	says    string // a pattern
}

// numbered joins n copies of a format, which gets each copy's number.
func numbered(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i, i+1)
	}
	return b.String()
}

const oneNode = "cluster \"c\" {\n  node \"a\" { address = \"192.0.2.11\" }\n}\n"

func refusals() []refusal {
	repeat := strings.Repeat
	site := func(name, text, says string) refusal {
		return refusal{name, "plan -i site --lab", map[string]string{"site/site.hcl": oneNode + text + "\n"}, says}
	}
	local := func(name, expression, says string) refusal {
		return site(name, "locals {\n  a = "+expression+"\n}", says)
	}
	task := func(name, text, says string) refusal {
		return site(name, "runbook \"r\" {\n  cluster = cluster.c\n"+text+"\n}", says)
	}
	reading := func(name, expression, text, says string) refusal {
		r := local(name, expression, says)
		r.files["site/data"] = text
		return r
	}
	script := func(name, text, says string) refusal {
		return refusal{"Lua: " + name, "gate x.lua a -i site --lab", map[string]string{"site/site.hcl": oneNode, "x.lua": text}, says}
	}
	many := site("files in a folder", "", "(?i)too many")
	for i := range 1001 {
		many.files[fmt.Sprintf("site/%d.hcl", i)] = fmt.Sprintf("locals {\n  a%d = 1\n}\n", i)
	}
	return []refusal{
		site("size of a file", repeat("#\n", 1<<20), "(?i)too large"),
		many,
		reading("file()", `file("data")`, repeat("x", 5<<20), "4 MiB"),
		local("nesting", repeat("[", 500_000)+repeat("]", 500_000), "too deeply"),
		local("operators", repeat("1+", 500_000)+"1", "too long"),
		reading("directives", `templatefile("data", {})`, repeat("%{if true}", 400_000), "1000 operators"),
		site("references", "locals {\n"+numbered(30_000, "a%d = local.a%d\n")+"a30000 = 1\n}", "1,?000"),
		local("digits", repeat("9", 1_000_000), "Number too large"),
		local("exponent", "1e999999999", "Number too large"),
		local("values of an expression", "[for a in range(1000) : [for b in range(1000) : [for c in range(1000) : c]]]", "Value too large"),
		local("setproduct", "setproduct(range(1000), range(1000), range(1000))", "Value too large"),
		site("values of a site", "locals {\n  b = [for a in range(700) : range(700)]\n"+numbered(20, "a%d = [%d, local.b]\n")+"}", "Site too large"),
		reading("nested JSON", `jsondecode(file("data"))`, repeat("[", 4_000_000), "nest"),
		reading("YAML aliases", `yamldecode(file("data"))`, "a0: &a0 [1]\n"+numbered(40, "a%[2]d: &a%[2]d [*a%[1]d, *a%[1]d]\n"), "(?i)too |more than|alias"),
		task("loop items", `task "health_check" "c" {
			for_each = { for p in setproduct(range(150), range(150)) : "${p[0]}-${p[1]}" => 1 }
		}`, "20,?000"),
		site("called runbooks", numbered(30, "runbook \"r%d\" {\ncluster = cluster.c\ntask \"r%[2]d\" \"a\" {}\ntask \"r%[2]d\" \"b\" {}\n}\n")+
			"runbook \"r30\" {\ncluster = cluster.c\ntask \"command\" \"c\" { run = \"true\" }\n}", "20,?000"),
		task("dynamic blocks", `task "vm" "v" {
			id = 100
			dynamic "disk" {
				for_each = setproduct(range(150), range(150))
				labels = ["scsi${disk.key}"]
				content { storage = "local" }
			}
		}`, "10,?000"),
		{"hosts of an Ansible inventory", "import --ansible hosts.ini", map[string]string{"hosts.ini": "h[0:999][0:999][0:999]\n"}, "100,?000"},
		script("size of a file", repeat("--\n", 1<<20), "1 MiB"),
		script("nesting", "x = "+repeat("{", 500_000)+repeat("}", 500_000), "nest"),
		script("steps", "while true do end", "steps|instructions"),
		script("steps with calls", "local n = 0 while true do n = math.max(n, 1) end", "steps|instructions"),
		script("steps of a pattern", `string.rep("a", 100000):find(string.rep("a*", 20) .. "b")`, "steps|instructions"),
		script("memory of tables", "local t = {} for i = 1, 1e9 do t[i] = {i} end", "memory"),
		script("memory of strings", `local s = "x" while true do s = s .. s end`, "memory"),
		script("output", `while true do print("a line") end`, "output|print"),
		script("nested calls", "local function f() return 1 + f() end f()", "calls|stack"),
	}
}

// refusals prints a row for each limit of a site or script.
func (r *report) refusals(ctx context.Context, dir string, wanted *regexp.Regexp) (failed error) {
	for i, input := range refusals() {
		name := "limit: " + input.name
		if !wanted.MatchString(name) {
			continue
		}
		m, err := r.profiled(name, func() (measure, error) {
			return input.measure(ctx, r.options.program, filepath.Join(dir, fmt.Sprint("limit", i)))
		})
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", name, err))
		}
		fmt.Fprintf(r.out, "%-40s%8.2f s %4.0f MB  %s\n", name, cpu(m), megabytes(m), verdict(err == nil && cpu(m) <= refusalLimit))
	}
	return failed
}

func (input refusal) measure(ctx context.Context, program, dir string) (m measure, err error) {
	if err := errors.Join(writeFiles(dir, input.files), os.Chdir(dir)); err != nil {
		return m, err
	}
	const failed, invalid, refused = 1, 3, 6
	m, said, err := runOne(ctx, site{program: program, state: "state"}.pxrun(strings.Fields(input.command)...)[0], failed, invalid, refused)
	if err == nil && !regexp.MustCompile(input.says).MatchString(said) {
		err = fmt.Errorf("it does not name the limit: %.600s", said)
	}
	return m, err
}
