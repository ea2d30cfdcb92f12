package system

import (
	"context"
	_ "embed"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/login"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

//go:embed template.md
var templateDoc string

type templateArgs struct {
	Path      string      `hcl:"path" doc:"The absolute path on the host."`
	Source    schema.Path `hcl:"source" doc:"The local template."`
	Vars      cty.Value   `hcl:"vars,optional" doc:"Template variables. One secret makes the whole file secret."`
	Mode      fileMode    `hcl:"mode,optional" doc:"Octal or symbolic permissions (default: unchanged; 0600 for new secrets)." example:"0644"`
	Owner     string      `hcl:"owner,optional" doc:"The user that owns the path (default: unchanged)."`
	Group     string      `hcl:"group,optional" doc:"The group that owns the path (default: unchanged)."`
	Parents   bool        `hcl:"parents,optional" doc:"Create missing parent directories." default:"false"`
	Backup    bool        `hcl:"backup,optional" doc:"Keep the old file as NAME.pxrun~." default:"false"`
	Force     bool        `hcl:"force,optional" doc:"Replace a symbolic link with the file." default:"false"`
	Validator string      `hcl:"validate,optional" doc:"A shell command that must accept the new content before it is written; %s is a temporary copy." example:"sshd -t -f %s"`
	Overwrite *bool       `hcl:"overwrite,optional" json:",omitzero" doc:"If false, write only a missing file. An existing file also keeps its mode and owner (default: true)."`

	AllowInUse []string `hcl:"allow_in_use,optional" doc:"Change the path although these items use it. Copy their names from the error message." example:"[\"account www-data\"]"`
	AllowLost  []string `hcl:"allow_lost_logins,optional" oneof:"pxrun nodes migration unproved" doc:"SSH logins that may break: pxrun's, the nodes', only live migration's, or any under nftables."`

	Functions   map[string]function.Function `hcl:"-" json:"-"`
	RunbookFile string                       `hcl:"-" json:"-"`
}

// UseFunctions receives the functions of the file that has the task.
func (a *templateArgs) UseFunctions(all map[string]function.Function) { a.Functions = all }

// Traits implements traits.Declarer.
func (templateArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:   traits.Files,
		Rank:    2,
		Effects: forecast.Files,
		Makes:   traits.Ref{Thing: traits.Path, In: "path"},
		Part:    traits.BeforeRestore,
	}
}

// Validate checks what the tags can't say.
func (a templateArgs) Validate() error {
	f := a.file()
	f.Source = a.Source
	return f.Validate()
}

// TemplateFile lets the loader check the template for the syntax of other tools.
func (a templateArgs) TemplateFile() string { return string(a.Source) }

// fileCall matches a call of a function that reads local files, such as file, fileset or templatefile.
var fileCall = lazy.Compile(`\b(?:template)?file\w*\s*\(`)

// TextFromFiles implements identity.Renderer. A false match of fileCall only costs a rendering.
func (a templateArgs) TextFromFiles() (secret.Text, bool) {
	source, err := input.Load(string(a.Source), input.Template)
	if err != nil || !fileCall.MatchString(string(source)) {
		return secret.Text{}, false
	}
	text, err := schema.RenderTemplate(context.Background(), string(a.Source), string(source), a.Vars, a.Functions)
	return text, err == nil
}

// file is the file that the template becomes, without its content.
func (a templateArgs) file() fileArgs {
	return fileArgs{
		Path: a.Path, State: "file", Mode: a.Mode, Owner: a.Owner, Group: a.Group,
		Parents: a.Parents, Backup: a.Backup, Force: a.Force, Validator: a.Validator, AllowLost: a.AllowLost,
		AllowInUse: a.AllowInUse, Overwrite: a.Overwrite, RunbookFile: a.RunbookFile, Template: string(a.Source),
	}
}

func newTemplate() module.Module {
	return module.Define(module.Spec{
		Name: "template", Summary: "Render a local template to a file on the host", Doc: templateDoc,
	}, module.Funcs[templateArgs, fileResult]{
		Probes: func(t module.Target, a templateArgs) []module.Probe {
			return probesOf(t, login.Probe(), a.file().probe())
		},
		Plan: planTemplate,
		Read: func(ctx context.Context, t module.Target, a templateArgs) (fileResult, error) {
			return readFile(ctx, t, a.file())
		},
	})
}

func planTemplate(ctx context.Context, t module.Target, a templateArgs) ([]module.Change, error) {
	text, err := input.Load(string(a.Source), input.Template)
	if err != nil {
		return nil, fmt.Errorf("template: %w", err)
	}
	f := a.file()
	if f.Content, err = schema.RenderTemplate(ctx, string(a.Source), string(text), a.Vars, a.Functions); err != nil {
		return nil, fmt.Errorf("template: %w", err)
	}
	return planFile(ctx, t, f)
}
