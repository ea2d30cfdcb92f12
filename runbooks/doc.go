// Package runbooks is the language: it reads .hcl files, checks everything in them that can be checked without a
// connection, and evaluates them to an inventory and to the steps of package engine. The one main type is Document.
// It connects to nothing and knows no module but those it is given.
//
// Read document.go first, for the result of a load, and then load.go, where the loader reads and checks a site. In
// runbook.go and task.go, the builder turns one runbook into steps. references.go checks what an expression may refer
// to, environment.go evaluates expressions during a plan or a run, and results.go builds the value of task.NAME.
// Most other files add one feature of the language to the loader or the builder.
package runbooks
