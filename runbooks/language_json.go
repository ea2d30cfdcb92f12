package runbooks

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
)

type jsonObject = map[string]any

// JSON is the JSON schema (2020-12) of files in HCL's JSON syntax: labels are names of nested objects, blocks of one type and label
// are lists, and expressions are texts with "${ }".
func (b *BlockType) JSON() ([]byte, error) {
	w := &schemaWriter{definitions: jsonObject{"expression": jsonObject{
		"type": []string{"string", "null"}, "pattern": `[$%]\{|^-?[0-9]+(\.[0-9]+)?$|^(true|false)$`,
		"description": `An expression, "${var.name}", or a number or boolean as a string.`,
	}}, names: map[definition]string{}}
	root := w.body(b)
	root["$schema"] = "https://json-schema.org/draft/2020-12/schema"
	root["title"] = "pxrun"
	root["$defs"] = w.definitions
	return json.MarshalIndent(root, "", "  ")
}

type schemaWriter struct {
	definitions jsonObject
	names       map[definition]string
}

// definition is what is written once: the body of a type of block, or the blocks of that type in another.
type definition struct {
	of   *BlockType
	name string
}

func reference(name string) jsonObject { return jsonObject{"$ref": "#/$defs/" + name} }

// define writes something once and refers to it.
func (w *schemaWriter) define(name string, b *BlockType, write func(*BlockType) jsonObject) jsonObject {
	key := definition{b, name}
	if known, ok := w.names[key]; ok {
		return reference(known)
	}
	free := name
	for i := 2; w.definitions[free] != nil; i++ {
		free = name + "_" + strconv.Itoa(i)
	}
	w.names[key] = free
	w.definitions[free] = jsonObject{} // keeps the name while the body is made, which may refer to itself
	w.definitions[free] = write(b)
	return reference(free)
}

func (w *schemaWriter) body(b *BlockType) jsonObject {
	properties, required := jsonObject{}, []string{}
	for _, a := range b.Attributes {
		properties[a.Name] = a.json()
		if a.Common {
			properties[a.Name] = reference(b.Name + "/properties/" + a.Name)
		}
		if a.Required {
			required = append(required, a.Name)
		}
	}
	for _, inner := range b.Blocks {
		properties[inner.Name] = w.define(inner.Name+".blocks", inner, w.blocks)
	}
	s := jsonObject{"type": "object", "properties": properties, "additionalProperties": b.Open}
	if b.Doc != "" {
		s["description"] = b.Doc
	}
	if len(required) > 0 {
		s["required"] = required
	}
	return s
}

// blocks is the value of the property for a type of block: an object for each label, and one or many bodies.
func (w *schemaWriter) blocks(b *BlockType) jsonObject {
	inner := oneOrMany(w.define(b.Name, b, w.body))
	for i := len(b.Labels) - 1; i >= 0; i-- {
		labelled := jsonObject{"type": "object", "additionalProperties": inner, "description": "By " + b.Labels[i] + "."}
		if i == 0 && b.Kinds != nil {
			kinds := jsonObject{}
			for _, name := range slices.Sorted(maps.Keys(b.Kinds)) {
				kind := b.Kinds[name]
				body := oneOrMany(w.define(b.Name+"."+name, kind, w.body))
				for range kind.Labels {
					body = oneOrMany(jsonObject{"type": "object", "additionalProperties": body})
				}
				body["description"] = kind.Doc
				kinds[name] = body
			}
			labelled["properties"] = kinds
		}
		inner = oneOrMany(labelled)
	}
	inner["description"] = b.Doc
	return inner
}

func oneOrMany(one jsonObject) jsonObject {
	return jsonObject{"anyOf": []jsonObject{one, {"type": "array", "items": one}}}
}

func (a AttributeType) json() jsonObject {
	s := jsonObject{}
	if a.Schema != nil {
		s = asWritten(a.Schema)
	}
	s["description"] = a.Doc
	return s
}

// asWritten is the schema of a value as people may write it: as an expression, or as a text or number that becomes what is wanted.
func asWritten(s jsonObject) jsonObject {
	s = maps.Clone(s)
	outer := jsonObject{}
	for _, name := range []string{"description", "default", "examples"} {
		if v, ok := s[name]; ok {
			outer[name] = v
			delete(s, name)
		}
	}
	delete(s, "x-hcl")
	if items, ok := s["items"].(jsonObject); ok {
		s["items"] = asWritten(items)
	}
	if values, ok := s["additionalProperties"].(jsonObject); ok {
		s["additionalProperties"] = asWritten(values)
	}
	if properties, ok := s["properties"].(jsonObject); ok {
		inner := jsonObject{}
		for name, value := range properties {
			inner[name] = asWritten(value.(jsonObject))
		}
		s["properties"] = inner
	}
	switch {
	case s["type"] == nil: // anything
		maps.Copy(outer, s)
		return outer
	case s["type"] == "string" && len(s) == 1:
		outer["type"] = []string{"string", "number", "boolean", "null"}
		return outer
	}
	outer["anyOf"] = []any{s, reference("expression")}
	return outer
}
