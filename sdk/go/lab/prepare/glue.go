package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// code collects the file that is added to the package of the solution. Its names must differ from all of that package.
type code struct {
	strings.Builder
	own     *types.Package
	imports map[string]string
}

// set writes a statement with the expression in the place of %s, unless there is no expression.
func (c *code) set(statement, expression string) {
	if expression != "" {
		fmt.Fprintf(c, statement+"\n", expression)
	}
}

func (c *code) typeName(of types.Type) string {
	return types.TypeString(of, func(from *types.Package) string {
		if from == c.own {
			return ""
		}
		c.imports[from.Path()] = "raftframe_" + strings.ReplaceAll(from.Path(), "/", "_")
		return c.imports[from.Path()]
	})
}

func first(expression string, _ types.Type) string { return expression }

// glue returns the file with the lab.Solution.
func (r *reading) glue() (string, error) {
	c := &code{own: r.raft.types, imports: map[string]string{"raftframe/lab": "raftframe_lab"}}
	if r.raft.types.Scope().Lookup("Persister") == nil && r.mentions("Persister") {
		c.imports["raftframe/lab/tester1"] = "raftframe_tester"
		c.WriteString("type Persister = raftframe_tester.Persister\n")
	}
	c.WriteString("func RaftframeSolution() (s_ raftframe_lab.Solution) {\ns_.Make, s_.Raft = Make, (*Raft)(nil)\n")
	fmt.Fprintf(c, "s_.HasNoCandidates = %t\n", r.given["candidate"].expression == "false")
	log, entry := r.view(c)
	if r.takesSnapshots() {
		r.snapshot(c, log, entry)
	}
	c.WriteString("s_.Handlers = map[string]func(_, _ interface{}) raftframe_lab.Call{}\n")
	for _, method := range r.handlers() {
		r.handler(c, method, entry)
	}
	c.WriteString("return\n}\n")
	for _, kind := range []string{"RequestVote", "AppendEntries"} {
		if !r.hasHandler(kind) {
			r.mistakes = append(r.mistakes, fmt.Errorf("Raft has no method %s(args, reply), nor one with a similar name", kind))
		}
	}
	head := "package " + r.raft.types.Name() + "\n"
	for _, path := range slices.Sorted(maps.Keys(c.imports)) {
		head += fmt.Sprintf("import %s %q\n", c.imports[path], path)
	}
	return head + c.String(), errors.Join(r.mistakes...)
}

func (r *reading) view(c *code) (log string, entry variable) {
	c.WriteString("s_.View = func(raft_ interface{}) (v_ raftframe_lab.View) {\nrf := raft_.(*Raft)\n")
	c.set("v_.IsLeader = bool(%s)", first(r.need("leader", r.rf, r.roleTest("leader"))))
	c.set("v_.IsCandidate = bool(%s)", first(r.need("candidate", r.rf, r.roleTest("candidate"))))
	c.set("v_.Term = int(%s)", first(r.need("term", r.rf, "")))
	c.set("v_.Vote = raftframe_lab.Number(int(%s))", first(r.find("vote", r.rf, "")))
	c.set("v_.Commit = int(%s)", first(r.need("commit", r.rf, "")))
	c.set("v_.Applied = raftframe_lab.Number(int(%s))", first(r.find("applied", r.rf, "")))
	log, logType := r.need("log", r.rf, "")
	if log != "" {
		entry = variable{"entry", logType.Underlying().(*types.Slice).Elem()}
		// An entry that is a nil pointer can only be the placeholder.
		c.set("for _, entry := range %s {\nvar e_ raftframe_lab.Entry", log)
		if _, isPointer := entry.of.Underlying().(*types.Pointer); isPointer {
			c.WriteString("if entry == nil {\nv_.Log = append(v_.Log, e_)\ncontinue\n}\n")
		}
		c.set("e_.Term = int(%s)", first(r.need("entry_term", entry, "")))
		c.set("e_.Command = %s", first(r.need("entry_command", entry, "")))
		c.set("e_.Index = int(%s)", usualField(entry, number, `(log)?(index|idx)`))
		c.WriteString("v_.Log = append(v_.Log, e_)\n}\n")
		c.set("if len(v_.Log) > 0 {\nv_.FirstIndex = raftframe_lab.Number(int(%s))\n}", first(r.find("first_index", r.rf, "")))
	}
	c.WriteString("return\n}\n")
	return log, entry
}

// snapshot falls back on the placeholder, if the entries have their index.
func (r *reading) snapshot(c *code, log string, entry variable) {
	r.features = append(r.features, "snapshots")
	var index, term string
	if log != "" {
		placeholder := variable{log + "[0]", entry.of}
		index, term = usualField(placeholder, number, `(log)?(index|idx)`), usualField(placeholder, number, `term`)
	}
	c.WriteString("s_.Snapshot = func(raft_ interface{}) (index_, term_ int) {\nrf := raft_.(*Raft)\n")
	c.set("index_ = int(%s)", first(r.need("snapshot_index", r.rf, index)))
	c.set("term_ = int(%s)", first(r.need("snapshot_term", r.rf, term)))
	c.WriteString("return\n}\n")
}

// handlerKinds has the patterns for the name of a method together with that of its arguments.
var handlerKinds = []struct{ kind, pattern string }{
	{"PreVote", `pre_?vote`}, {"RequestVote", `vote`}, {"InstallSnapshot", `snap`}, {"AppendEntries", `append|entr(y|ies)`},
}

func kindOf(method *types.Func) string {
	args := method.Signature().Params().At(0).Type()
	names := strings.ToLower(method.Name() + " " + types.TypeString(args, func(*types.Package) string { return "" }))
	for _, known := range handlerKinds {
		if regexp.MustCompile(known.pattern).MatchString(names) {
			return known.kind
		}
	}
	if usualField(variable{"args", args}, slice, `(log)?entr(ie|y)s|logs?`) != "" {
		return "AppendEntries"
	}
	return method.Name()
}

// handlers returns the methods that have the form of a handler, and whose name is in a text such as "Raft.RequestVote".
// If the solution puts such texts together, it returns all of that form.
func (r *reading) handlers() []*types.Func {
	var all []*types.Func
	methods := types.NewMethodSet(r.rf.of)
	for i := range methods.Len() {
		method := methods.At(i).Obj().(*types.Func)
		if signature := method.Signature(); method.Exported() && signature.Params().Len() == 2 && signature.Results().Len() == 0 {
			args, reply := signature.Params().At(0).Type(), signature.Params().At(1).Type()
			if _, isPointer := reply.(*types.Pointer); isPointer && structOf(args) != nil && structOf(reply) != nil {
				all = append(all, method)
			}
		}
	}
	called := slices.DeleteFunc(slices.Clone(all), func(method *types.Func) bool { return !r.mentions(`"Raft.` + method.Name() + `"`) })
	if len(called) < 2 {
		return all
	}
	return called
}

func (r *reading) hasHandler(kind string) bool {
	return slices.ContainsFunc(r.handlers(), func(method *types.Func) bool { return kindOf(method) == kind })
}

func (r *reading) handler(c *code, method *types.Func, entry variable) {
	parameters, kind := method.Signature().Params(), kindOf(method)
	args, reply := variable{"args", parameters.At(0).Type()}, variable{"reply", parameters.At(1).Type()}
	if _, isPointer := args.of.(*types.Pointer); !isPointer {
		args.of = types.NewPointer(args.of)
	}
	fmt.Fprintf(c, "s_.Handlers[%q] = func(args_, reply_ interface{}) (c_ raftframe_lab.Call) {\n", method.Name())
	fmt.Fprintf(c, "args, reply := args_.(%s), reply_.(%s)\n", c.typeName(args.of), c.typeName(reply.of))
	fmt.Fprintf(c, "_, _, c_.Type = args, reply, %q\n", kind)
	setNumber := func(field, expression string) { c.set("c_."+field+" = raftframe_lab.Number(int(%s))", expression) }
	terms := `term|(cur(r|rent)?|leaders?|candidates?|follower|reply|response)term`
	setNumber("Term", usualField(args, number, terms))
	setNumber("ReplyTerm", usualField(reply, number, terms))
	switch kind {
	case "RequestVote", "PreVote":
		if kind == "PreVote" {
			r.features = append(r.features, "prevote")
		}
		c.set("c_.Grant = bool(%s)", first(r.need("granted", reply, "")))
		setNumber("Index", first(r.find("last_index", args, "")))
		setNumber("LogTerm", first(r.find("last_term", args, "")))
	case "AppendEntries":
		c.set("c_.Grant = bool(%s)", first(r.need("success", reply, "")))
		setNumber("Index", first(r.find("prev_index", args, "")))
		setNumber("LogTerm", first(r.find("prev_term", args, "")))
		setNumber("Commit", first(r.find("leader_commit", args, "")))
		if entries, found := r.find("entries", args, ""); entries != "" && entry.of != nil {
			if term := first(r.find("entry_term", variable{"entry", found.Underlying().(*types.Slice).Elem()}, "")); term != "" {
				fmt.Fprintf(c, "c_.Entries = []int{}\nfor _, entry := range %s {\nc_.Entries = append(c_.Entries, int(%s))\n}\n", entries, term)
			}
		}
	case "InstallSnapshot":
		setNumber("Index", first(r.find("included_index", args, "")))
	}
	c.WriteString("return\n}\n")
}

// mentions reports whether a file of the solution's own has the text.
func (r *reading) mentions(text string) bool {
	return slices.ContainsFunc(r.raft.files, func(f *file) bool { return !f.isTester && strings.Contains(f.text, text) })
}

// takesSnapshots reports whether Raft has the course's method Snapshot, with more than its empty body.
func (r *reading) takesSnapshots() bool {
	method, _, _ := types.LookupFieldOrMethod(r.rf.of, true, r.raft.types, "Snapshot")
	if method == nil || !takesIndexAndBytes(method) {
		return false
	}
	for _, file := range r.raft.files {
		for _, declaration := range file.Decls {
			if function, ok := declaration.(*ast.FuncDecl); ok && function.Name.Pos() == method.Pos() {
				return function.Body != nil && len(function.Body.List) > 0
			}
		}
	}
	return true
}

func takesIndexAndBytes(method types.Object) bool {
	signature, _ := method.Type().(*types.Signature)
	return signature != nil && signature.Params().Len() == 2 && signature.Results().Len() == 0 &&
		types.Identical(signature.Params().At(0).Type(), types.Typ[types.Int]) &&
		types.Identical(signature.Params().At(1).Type(), types.NewSlice(types.Typ[types.Byte]))
}
