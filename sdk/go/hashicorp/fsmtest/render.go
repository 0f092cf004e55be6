package fsmtest

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// render returns a text that is equal for values with equal contents. encoding/json would leave out unexported fields,
// and fmt would print addresses.
func render(value any) string { return renderValue(reflect.ValueOf(value), nil) }

// reference is a pointer or a map on the path from the root. A struct has the address of its first field.
type reference struct {
	address uintptr
	kind    reflect.Type
}

func renderValue(value reflect.Value, path []reference) string {
	if !value.IsValid() || (value.Kind() == reflect.Pointer || value.Kind() == reflect.Interface) && value.IsNil() {
		return "nil"
	}
	if err, ok := value.Interface().(error); ok && value.Kind() != reflect.Interface {
		return fmt.Sprintf("error(%q)", err.Error()) // its fields may have a stack trace
	}
	if value.Kind() == reflect.Pointer || value.Kind() == reflect.Map {
		here := reference{value.Pointer(), value.Type()}
		if slices.Contains(path, here) {
			return "cycle"
		}
		path = append(path, here)
	}
	var parts []string
	switch value.Kind() {
	case reflect.Pointer, reflect.Interface:
		return renderValue(value.Elem(), path)
	case reflect.String:
		return strconv.Quote(value.String())
	case reflect.Struct:
		return renderStruct(value, path)
	case reflect.Map:
		for key, item := range value.Seq2() {
			parts = append(parts, renderValue(key, path)+": "+renderValue(item, path))
		}
		slices.Sort(parts)
		return "{" + strings.Join(parts, ", ") + "}"
	case reflect.Slice, reflect.Array:
		if value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8 {
			return strconv.Quote(string(value.Bytes()))
		}
		for i := range value.Len() {
			parts = append(parts, renderValue(value.Index(i), path))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case reflect.Chan, reflect.Func:
		return value.Kind().String()
	case reflect.UnsafePointer:
		fail("a state or a response has an unsafe or atomic pointer, which cannot be compared; return its contents")
	}
	if value.CanInt() || value.CanUint() {
		return fmt.Sprintf("%d", value.Interface()) // %v would call a String method, which may round
	}
	return fmt.Sprintf("%#v", value.Interface())
}

func renderStruct(value reflect.Value, path []reference) string {
	if !value.CanAddr() {
		copied := reflect.New(value.Type()).Elem()
		copied.Set(value)
		value = copied
	}
	switch known := value.Addr().Interface().(type) {
	case *time.Time:
		return known.UTC().Format(time.RFC3339Nano)
	case *sync.Mutex, *sync.RWMutex, *sync.Cond, *sync.WaitGroup, *sync.Once:
		return ""
	case *sync.Map:
		items := map[any]any{}
		known.Range(func(key, item any) bool { items[key] = item; return true })
		return renderValue(reflect.ValueOf(items), path)
	}
	var parts []string
	for i := range value.NumField() {
		field, name := value.Field(i), value.Type().Field(i).Name
		readable := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem() // also if it is unexported
		if text := renderValue(readable, path); text != "" && name != "_" {
			parts = append(parts, name+": "+text)
		}
	}
	return "{" + strings.Join(parts, ", ") + "}"
}
