// Command sites prints every mutant of the Go files that it gets, as a line of JSON each.
//
// A mutant puts text before and after an expression or a statement, in which NUMBER stands for its number. Logging and
// assertions have no mutants.
package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"os"
	"regexp"
	"slices"
)

var (
	skippedFunction = regexp.MustCompile(`^(String|Describe|MarshalJSON|validate|checkInvariants)$`)
	logging         = regexp.MustCompile(`^(defer )?(panic\(|trace[A-Z]|assert[A-Z]|[\w.]*\.logger\.|[\w.]*mustCheck)`)
	// An index or a term is known by its name.
	counter   = regexp.MustCompile(`^[\w.]*(?i:index|term|commit|committed|match|\bnext|applied|applying|offset|(last|first)Index\(\))$`)
	noCounter = regexp.MustCompile(`storage\.|maybe|ReadIndex$`) // pairs of values, a map and a type of messages
)

type file struct {
	name, text, function string
	positions            *token.FileSet
}

func main() {
	for _, name := range os.Args[1:] {
		text, err := os.ReadFile(name)
		if err != nil {
			log.Fatal(err)
		}
		f := file{name: name, text: string(text), positions: token.NewFileSet()}
		tree, err := parser.ParseFile(f.positions, name, text, 0)
		if err != nil {
			log.Fatal(err)
		}
		for _, declaration := range tree.Decls {
			if function, ok := declaration.(*ast.FuncDecl); ok && !skippedFunction.MatchString(function.Name.Name) {
				f.function = function.Name.Name
				ast.Inspect(function.Body, f.visit)
			}
		}
	}
}

// visit prints the mutants of node, and returns whether those of its children count.
func (f *file) visit(node ast.Node) bool {
	if statement, ok := node.(ast.Stmt); ok && f.onlyLogs(statement) {
		return false
	}
	switch node := node.(type) {
	case *ast.BinaryExpr:
		f.changeOperation(node)
	case *ast.BlockStmt:
		f.dropEach(node.List)
	case *ast.CaseClause:
		f.dropEach(node.Body)
	case *ast.IfStmt:
		if last, ok := node.Body.List[len(node.Body.List)-1].(*ast.ReturnStmt); ok && node.Else == nil {
			f.drop(last) // any other return may be the end of its function
		}
	case *ast.AssignStmt:
		f.shiftCounters(node.Rhs...)
	case *ast.KeyValueExpr:
		f.shiftCounters(node.Value)
	case *ast.ReturnStmt:
		f.shiftCounters(node.Results...)
	case *ast.CallExpr:
		f.shiftCounters(node.Args...)
	}
	return true
}

func (f *file) onlyLogs(statement ast.Stmt) bool {
	switch statement := statement.(type) {
	case *ast.BlockStmt:
		return !slices.ContainsFunc(statement.List, func(one ast.Stmt) bool { return !f.onlyLogs(one) })
	case *ast.IfStmt:
		return statement.Init == nil && f.onlyLogs(statement.Body) && (statement.Else == nil || f.onlyLogs(statement.Else))
	}
	return logging.MatchString(f.source(statement))
}

func (f *file) changeOperation(operation *ast.BinaryExpr) {
	switch operation.Op {
	case token.LSS, token.LEQ, token.GTR, token.GEQ:
		isEqual := f.source(operation.X) + " == " + f.source(operation.Y)
		f.print("bound moved", operation, "((", ") != ("+isEqual+" && mutation.On(NUMBER)))")
		fallthrough
	case token.EQL, token.NEQ:
		f.print("comparison flipped", operation, "((", ") != mutation.On(NUMBER))")
	case token.LAND, token.LOR:
		after := map[token.Token]string{token.LAND: ") || mutation.On(NUMBER))", token.LOR: ") && !mutation.On(NUMBER))"}
		for _, operand := range []ast.Expr{operation.X, operation.Y} {
			if inner, ok := operand.(*ast.BinaryExpr); !ok || inner.Op != operation.Op {
				f.print("condition dropped", operand, "((", after[operation.Op])
			}
		}
	case token.ADD, token.SUB:
		if f.source(operation.Y) == "1" {
			f.shift(operation)
		}
	}
}

func (f *file) shiftCounters(values ...ast.Expr) {
	for _, value := range values {
		if text := f.source(value); counter.MatchString(text) && !noCounter.MatchString(text) {
			f.shift(value)
		}
	}
}

func (f *file) shift(value ast.Expr) {
	f.print("one added", value, "mutation.Add(NUMBER, 1, ", ")")
	f.print("one taken", value, "mutation.Add(NUMBER, -1, ", ")")
}

func (f *file) dropEach(statements []ast.Stmt) {
	for _, statement := range statements {
		switch statement := statement.(type) {
		case *ast.AssignStmt:
			if statement.Tok != token.DEFINE {
				f.drop(statement)
			}
		case *ast.ExprStmt, *ast.IncDecStmt, *ast.BranchStmt:
			if !f.onlyLogs(statement) {
				f.drop(statement)
			}
		}
	}
}

func (f *file) drop(statement ast.Stmt) {
	f.print("statement dropped", statement, "if !mutation.On(NUMBER) { ", " }")
}

func (f *file) source(node ast.Node) string {
	return f.text[f.positions.Position(node.Pos()).Offset:f.positions.Position(node.End()).Offset]
}

func (f *file) print(rule string, node ast.Node, before, after string) {
	start := f.positions.Position(node.Pos())
	line, _ := json.Marshal(map[string]any{
		"place":    fmt.Sprint(start, "-", f.positions.Position(node.End()).Column),
		"function": f.function, "rule": rule, "code": f.source(node), "start": start.Offset,
		"before": before, "after": after,
	})
	fmt.Println(string(line))
}
