package runbooks

import (
	"encoding/json"
	"fmt"
	"maps"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// BlockType is what a type of block can hold, for editors: made of the declarations that files are checked with.
type BlockType struct {
	// Name is the word that the block begins with; "" for a whole file.
	Name string
	// Labels are what the texts behind it are.
	Labels     []string
	Doc        string
	Attributes []AttributeType
	Blocks     []*BlockType
	// Open blocks take attributes of any name, as locals does.
	Open bool
	// Kinds are what the block holds when its first label is a certain one: those of tasks are modules and built-in runbooks. Any
	// other label stands for a runbook or module of the site.
	Kinds map[string]*BlockType
}

// AttributeType is one attribute of a block.
type AttributeType struct {
	Name, Doc string
	Required  bool
	// Schema is the JSON schema of its value, without its doc; nil is anything.
	Schema map[string]any
	// Common attributes are those that every kind of the block has.
	Common bool
}

// Block finds a block that can stand inside.
func (b *BlockType) Block(name string) (*BlockType, bool) {
	return lists.Find(b.Blocks, func(inner *BlockType) bool { return inner.Name == name })
}

// Attribute finds an attribute.
func (b *BlockType) Attribute(name string) (AttributeType, bool) {
	return lists.Find(b.Attributes, func(a AttributeType) bool { return a.Name == name })
}

// Language is the type of a whole file, with everything that can be written in it. Blocks that hold each other, as parallel and
// rolling do, are the same value wherever they stand.
func Language(modules module.Registry) *BlockType {
	g := &grammar{modules: modules, made: map[string]*BlockType{}}
	return g.block("", nil, topLevel)
}

// inside are the bodies of the blocks, by the words that these begin with; locals has none.
func inside() map[string]*hcl.BodySchema {
	return map[string]*hcl.BodySchema{
		"bmc": bmcSchema, "library": librarySchema, "output": outputSchema,
		"ssh": sshSchema, "become": becomeSchema, "cluster": clusterSchema, "node": nodeSchema, "host": hostSchema, "group": groupSchema,
		"variable": variableSchema, "argument": argumentSchema, "validation": validationSchema, "secret": secretSchema,
		"runbook": runbookSchema, "parallel": parallelSchema, "rolling": rollingSchema, "between": parallelSchema, "hook": hookStepsSchema,
		"block": blockSchema, "rescue": parallelSchema, "always": parallelSchema,
		"retry": retrySchema, "before": hookSchema, "check": hookSchema, "after": hookSchema, "gate": hookSchema,
		"module": moduleSchema, "schedule": scheduleSchema, "notify": notifySchema, "accept": acceptSchema, "pxrun": settingsSchema,
		"blackout": blackoutSchema, "approval": approvalSchema, "schedule.after": afterSchema, "wave": waveSchema,
	}
}

// scripted are the modules whose arguments a block takes beside its own.
var scripted = map[string]string{"check": gateModule, "gate": gateModule, "before": hookModule, "after": hookModule}

type grammar struct {
	modules module.Registry
	made    map[string]*BlockType
}

// block makes the type of a block, once for each word: what a word means is the same everywhere, unless inside has it as OUTER.WORD.
func (g *grammar) block(name string, labels []string, body *hcl.BodySchema) *BlockType {
	if b, ok := g.made[name]; ok {
		return b
	}
	b := &BlockType{Name: name, Labels: labels, Doc: languageDocs[name]}
	g.made[name] = b
	if name == "task" {
		g.tasks(b)
		return b
	}
	if body == nil {
		b.Open = true
		return b
	}
	if m, ok := g.modules.Get(scripted[name]); ok {
		b.Attributes, b.Blocks = argumentTypes(m.Args(), schemaOf(m.Args()))
	}
	g.fill(b, body)
	return b
}

func (g *grammar) fill(b *BlockType, body *hcl.BodySchema) {
	for _, a := range body.Attributes {
		b.Attributes = append(b.Attributes, languageAttribute(b.Name, a))
	}
	for _, header := range body.Blocks {
		key := header.Type
		if own := b.Name + "." + key; inside()[own] != nil {
			key = own
		}
		inner := g.block(key, header.LabelNames, inside()[key])
		inner.Name = header.Type
		b.Blocks = append(b.Blocks, inner)
	}
}

func languageAttribute(block string, a hcl.AttributeSchema) AttributeType {
	made := AttributeType{Name: a.Name, Doc: languageDocs[block+"."+a.Name], Required: a.Required}
	if words := languageWords[block+"."+a.Name]; words != nil {
		made.Schema = map[string]any{"type": "string", "enum": words}
	}
	return made
}

// tasks makes what a task can hold: the common arguments, and those of its module.
func (g *grammar) tasks(b *BlockType) {
	common := &hcl.BodySchema{Blocks: commonBlocks}
	for _, name := range commonAttributes {
		common.Attributes = append(common.Attributes, hcl.AttributeSchema{Name: name})
	}
	g.fill(b, common)
	b.Blocks = withDynamic(b.Blocks)
	b.Open, b.Kinds = true, map[string]*BlockType{}
	for _, name := range stock.Names() {
		b.Kinds[name] = withCommon(b, &BlockType{Doc: stock.Description(name), Attributes: stockArguments(name)})
	}
	for _, name := range g.modules.Names() {
		m, _ := g.modules.Get(name)
		kind := &BlockType{Doc: m.Spec().Summary + "."}
		kind.Attributes, kind.Blocks = argumentTypes(m.Args(), schemaOf(m.Args()))
		b.Kinds[name] = withCommon(b, kind)
	}
}

// withCommon adds what every task can have to what a module takes; an argument of the module's own comes first.
func withCommon(task, kind *BlockType) *BlockType {
	kind.Name, kind.Labels = task.Name, task.Labels[1:]
	for _, a := range task.Attributes {
		if _, own := kind.Attribute(a.Name); !own {
			a.Common = true
			kind.Attributes = append(kind.Attributes, a)
		}
	}
	for _, b := range task.Blocks {
		if _, own := kind.Block(b.Name); !own {
			kind.Blocks = append(kind.Blocks, b)
		}
	}
	own, _ := kind.Block("dynamic")
	common, _ := task.Block("dynamic")
	for name, repeated := range common.Kinds {
		if own.Kinds[name] == nil {
			own.Kinds[name] = repeated
		}
	}
	return kind
}

// withDynamic adds the dynamic block, whose kinds are the other blocks.
func withDynamic(blocks []*BlockType) []*BlockType {
	if len(blocks) == 0 {
		return nil
	}
	dynamic := &BlockType{Name: "dynamic", Labels: []string{"type"}, Doc: languageDocs["dynamic"], Kinds: map[string]*BlockType{}}
	for _, b := range blocks {
		content := &BlockType{Name: "content", Doc: languageDocs["content"], Attributes: b.Attributes, Blocks: b.Blocks}
		kind := &BlockType{Name: dynamic.Name, Doc: b.Doc, Blocks: []*BlockType{content}}
		for _, a := range dynamicSchema(len(b.Labels) > 0).Attributes {
			kind.Attributes = append(kind.Attributes, languageAttribute(kind.Name, a))
		}
		dynamic.Kinds[b.Name] = kind
	}
	return append(blocks, dynamic)
}

// stockArguments are the arguments of a built-in runbook.
func stockArguments(name string) []AttributeType {
	return valuesOf(BuiltInArguments(name), func(a Argument) AttributeType {
		return AttributeType{Name: a.Name, Doc: a.Description + "."}
	})
}

// schemaOf is the JSON schema of a module's arguments.
func schemaOf(b *schema.Body) map[string]any {
	var made map[string]any
	text, err := b.JSON()
	if err == nil {
		err = json.Unmarshal(text, &made)
	}
	if err != nil {
		panic(fmt.Sprintf("runbooks: the schema of a module: %v", err)) // it is made of declarations
	}
	return made
}

// argumentTypes are the attributes and blocks of a body with its JSON schema.
func argumentTypes(b *schema.Body, s map[string]any) (attributes []AttributeType, blocks []*BlockType) {
	properties, _ := s["properties"].(map[string]any)
	for _, f := range b.Fields() {
		if f.Label {
			continue
		}
		own, _ := properties[f.Name].(map[string]any)
		own = maps.Clone(own)
		delete(own, "description")
		attributes = append(attributes, AttributeType{Name: f.Name, Doc: f.Doc, Required: f.Required, Schema: own})
	}
	for _, f := range b.Blocks() {
		own, _ := properties[f.Name].(map[string]any)
		if items, ok := own["items"].(map[string]any); ok {
			own = items
		}
		block := &BlockType{Name: f.Name, Doc: f.Doc}
		for _, label := range f.Body.Fields() {
			if label.Label {
				block.Labels = append(block.Labels, label.Name)
			}
		}
		block.Attributes, block.Blocks = argumentTypes(f.Body, own)
		blocks = append(blocks, block)
	}
	return attributes, withDynamic(blocks)
}
