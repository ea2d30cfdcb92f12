package stock

import (
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Trait is a property of an argument of the rolling upgrade. A comment declares it: `argument "hold" { # @remedy`.
type Trait string

// The traits are explained in docs/internals/recipes.md. List follows from the argument's type.
const (
	Inherited   Trait = "@inherited"
	Advised     Trait = "@advised"
	UpgradeOnly Trait = "@upgrade_only"
	Remedy      Trait = "@remedy"
	Policy      Trait = "@policy"
	List        Trait = "list"
)

// Includes reports whether an argument has the trait.
func (t Trait) Includes(argument string) bool {
	return slices.Contains(argumentsByTrait()[t], argument)
}

var (
	traitComment = lazy.Compile(` # @.*`)
	declaration  = lazy.Compile(`  argument "(\w+)" \{(?: # (@.*))?\n(?: +type += (list))?`)
)

var argumentsByTrait = sync.OnceValue(func() map[Trait][]string {
	text, _ := files.ReadFile("rolling_upgrade.hcl") // it is embedded
	names := map[Trait][]string{}
	for _, found := range declaration.FindAllStringSubmatch(string(text), -1) {
		for word := range strings.FieldsSeq(found[2] + " " + found[3]) {
			names[Trait(word)] = append(names[Trait(word)], found[1])
		}
	}
	return names
})

// selectArguments expands the argument list of a sharedLine. For example, "@drain -containers" selects all arguments
// with the trait @drain, except containers.
func selectArguments(words string) (names []string) {
	for word := range strings.FieldsSeq(words) {
		if omitted, ok := strings.CutPrefix(word, "-"); ok {
			names = slices.DeleteFunc(names, func(name string) bool { return name == omitted })
		} else if group, ok := argumentsByTrait()[Trait(word)]; ok {
			names = append(names, group...)
		} else {
			names = append(names, word)
		}
	}
	return names
}
