module node

go 1.13
