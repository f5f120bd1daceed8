// This directory has no Go code. The file keeps the go command out of node_modules, where some npm packages have some.
module github.com/omnirelay/leadership/clients/node
