package main

func Example() {
	main()
	// Output:
	// alice leads with fence 1
	// alice and node 1 crash, and the node restarts from its file
	// bob leads with fence 2
	// bob and all nodes crash, and the nodes restart from their files
	// carol leads with fence 3
}
