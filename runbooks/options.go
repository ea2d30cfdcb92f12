package runbooks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/pxrun/pxrun/lua"
	"github.com/zclconf/go-cty/cty"
)

// Options say how to read a site. The zero value reads files without modules, variables or secrets.
type Options struct {
	// Vars are the values of --var, in order; a later one wins.
	Vars []Assignment
	// VarFiles are the files of --var-file, in order; a later one wins. Those that end in .json are JSON.
	VarFiles []string
	// Environ is the environment as os.Environ gives it. PXRUN_VAR_x sets variable x; secrets and the function env read
	// it too.
	Environ []string
	// Modules are what tasks can be.
	Modules module.Registry
	// Scripted makes a module of the Lua file of a module block, or says all that is wrong with it. Without it such blocks are
	// errors.
	Scripted func(ctx context.Context, file module.Script) (module.Module, diag.List)
	// Compile reads the script of a runbook. Without it such a runbook is not checked, and cannot run.
	Compile func(file module.Script) (*lua.Script, diag.List)
	// InLibrary replaces Scripted and Compile for the Lua files of the library in a folder.
	InLibrary func(root string) library.Compiler
	// Facts is the type of self.facts. cty.NilType stands for anything.
	Facts cty.Type
	// ResolveSecrets reads the secrets that the files use. Without it they are unknown, which is enough to validate.
	ResolveSecrets bool
	// SecretsOf are the runbooks whose secrets are needed, besides those of the inventory; nil means all. The secrets of
	// the other runbooks are read too, so that they can be redacted, but only if that works and asks nobody.
	SecretsOf []string
	// Kept, if set, has the secrets that earlier loads have read, and learns those of this one.
	Kept *KeptSecrets
	// OptionalNotify leaves the URL of a notify block empty if its secret cannot be read.
	OptionalNotify bool
	// WithoutGates keeps the gate blocks from a task that stops a cluster, and makes their secrets optional.
	WithoutGates bool
	// Redactor, if set, learns each secret before an expression yields it: while loading, and later while tasks are evaluated.
	Redactor *secret.Redactor
	// Prompt asks for the passphrase of an encrypted age identity. Without it such an identity is an error.
	Prompt func(ctx context.Context, question string) (string, error)
	// Runbook is the runbook that is to be run. A built-in one is part of the document only if it is named here or a task uses it.
	Runbook string
	// TaggedGuests has the names of the guests that tags have selected, by cluster, tag and ID: see Document.TagsToSelect.
	TaggedGuests map[string]map[string]map[int]string
	// CheckUnused also checks the hooks and gates that only built-in runbooks outside the document would use.
	CheckUnused bool
	// Cluster is the cluster that it is run on; "" for its own.
	Cluster string
	// Arguments are what it is told: --arg, in order; a later one wins.
	Arguments []Assignment
	// CommandLine says that the user gives them with --arg, not in a schedule or a script. Refusals then advise that form.
	CommandLine bool
	// Now is the clock behind timestamp(), which is the same everywhere in one document. Without it, timestamp() is an
	// error.
	Now func() time.Time
	// Version is pxrun's own, for required_version. "" (a development build) meets every requirement.
	Version string
	// BaseDir is where relative paths of the command line start: Paths and VarFiles. "" is the working directory.
	BaseDir string
	// Unsaved are texts that stand for those of files, by absolute path: what an editor has not written yet.
	Unsaved map[string][]byte
	// Home is the home directory for paths that start with ~. "" leaves them as they are.
	Home string
}

func (o Options) needsSecretsOf(runbook string) bool {
	return o.SecretsOf == nil || slices.Contains(o.SecretsOf, runbook)
}

// notifyIsOptional also holds if no runbook is run: who looks after a cluster in need may not have every secret.
func (o Options) notifyIsOptional() bool {
	return o.OptionalNotify || (o.SecretsOf != nil && len(o.SecretsOf) == 0)
}

// Assignment is a value given by name: --var name=value.
type Assignment struct {
	Name, Value string
	// Recorded says that it comes from a stored run or plan, so it may name an argument that no longer exists.
	Recorded bool
}

// ParseAssignment takes "name=value" apart.
func ParseAssignment(text string) (Assignment, error) {
	name, value, ok := strings.Cut(text, "=")
	name = strings.TrimSpace(name)
	if !ok || name == "" {
		return Assignment{}, fmt.Errorf("%q is not of the form name=value", text)
	}
	return Assignment{Name: name, Value: value}, nil
}

// environment is Environ as a map. Like a shell, it takes the last of two entries.
func (o Options) environment() map[string]string {
	env := make(map[string]string, len(o.Environ))
	for _, entry := range o.Environ {
		if name, value, ok := strings.Cut(entry, "="); ok {
			env[name] = value
		}
	}
	return env
}
