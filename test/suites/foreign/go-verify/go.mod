module holdfast/verify

go 1.27.0
