package stock

import (
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Trait is a property of an argument of the rolling upgrade. A comment declares it: `argument "hold" { # @remedy`.
type Trait string

// When an upgrade is refused or fails, pxrun suggests a command with --arg flags, to retry it or to roll it back.
// docs/internals/recipes.md says how to choose the traits of a new argument.
const (
	Inherited   Trait = "@inherited"    // other runbooks that drain nodes take it from the upgrade's defaults and schedules
	Advised     Trait = "@advised"      // the suggested rollback command repeats it
	UpgradeOnly Trait = "@upgrade_only" // an automatic rollback does not get it
	Remedy      Trait = "@remedy"       // a suggested command may set it
	Policy      Trait = "@policy"       // a suggested command sets it only to a guest policy, such as shutdown
	List        Trait = "list"          // its type is a list; no comment declares this
)

// Includes reports whether an argument has the trait.
func (t Trait) Includes(argument string) bool {
	return slices.Contains(argumentsByTrait()[t], argument)
}

var (
	// traitComment, after an argument or on a line of its own, is removed from a runbook before users see it.
	traitComment = lazy.Compile(`(?m)^  # @.*\n| # @.*`)
	// declaration matches `argument "hold" { # @remedy`, and `type = list` if that is the next line.
	declaration = lazy.Compile(`  argument "(\w+)" \{(?: # (@.*))?\n(?: +type += (list))?`)
)

var argumentsByTrait = sync.OnceValue(func() map[Trait][]string {
	text, _ := files.ReadFile("rolling_upgrade.hcl") // it is embedded
	names := map[Trait][]string{}
	for _, found := range declaration.FindAllStringSubmatch(string(text), -1) {
		argument, comment, listType := found[1], found[2], found[3]
		for word := range strings.FieldsSeq(comment + " " + listType) {
			names[Trait(word)] = append(names[Trait(word)], argument)
		}
	}
	return names
})

// selectArguments expands the last label of a line by which another built-in runbook borrows the upgrade's arguments:
//
//	arguments "rolling_upgrade" "@drain -bring_home" {}
//
// This selects all with the trait @drain, except bring_home. Traits that only form such groups have no constant.
func selectArguments(words string) (names []string) {
	for word := range strings.FieldsSeq(words) {
		if omitted, ok := strings.CutPrefix(word, "-"); ok {
			names = lists.Without(names, omitted)
		} else if group, ok := argumentsByTrait()[Trait(word)]; ok {
			names = append(names, group...)
		} else {
			names = append(names, word)
		}
	}
	return names
}
