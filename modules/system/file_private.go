package system

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/modules/internal/exposure"
)

// This file treats a content that comes from a local file which other users cannot read.

// privateContent stands for such a content in a plan.
const privateContent = "(not shown, because not all users can read its local file)"

// UseRunbookFile receives the path of the file that has the task.
func (a *fileArgs) UseRunbookFile(path string) { a.RunbookFile = path }

// UseRunbookFile receives the path of the file that has the task.
func (a *templateArgs) UseRunbookFile(path string) { a.RunbookFile = path }

// UseRunbookFile receives the path of the file that has the task.
func (a *scriptArgs) UseRunbookFile(path string) { a.RunbookFile = path }

func (a scriptArgs) hasPrivateSource() bool {
	return secret.IsPrivateFile(string(a.Source), a.RunbookFile)
}

// privateOrigin returns the private local file from which the argument "content" was made, or "".
func (a fileArgs) privateOrigin(t module.Target) string {
	if secret.IsPrivateFile(a.Template, a.RunbookFile) {
		return a.Template
	}
	return t.Output().Secrets().PrivateFileIn(a.Content.Reveal())
}

// mustStayPrivate reports whether a copy may be public only by the admin's choice.
func (a fileArgs) mustStayPrivate(want content) bool {
	return want.privateSource != "" && !secret.HasPrivateMode(a.RunbookFile)
}

// refusePublicCopy refuses to create a file that every user could read from a private source. It does not choose 0600 instead,
// because a service may have to read the copy. A known secret gets that mode.
func (a fileArgs) refusePublicCopy(t module.Target, have state, want content) error {
	isNew := have.kind != "file" && !a.keeps(have)
	if !isNew || !a.mustStayPrivate(want) || want.isConfidential() || a.Mode.decidesOnOthers() || onPmxcfs(have.path) || t.Situation().Comparing {
		return nil
	}
	return exposure.RefuseCopy(t, t.Host().Name, want.privateSource, have.path)
}

// withoutPrivateContent hides both versions of a file, because the old version may have the same secret. A saved plan still compares them.
func withoutPrivateContent(before, after any) (shownBefore, shownAfter any) {
	if shownContent(before) != "" {
		before = withContent(secret.Actual(before), func(string) string { return secret.Masked })
	}
	return before, withContent(secret.Actual(after), func(string) string { return privateContent })
}
