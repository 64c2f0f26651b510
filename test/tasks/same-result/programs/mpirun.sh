# mpirun forwards the output of its ranks.
mpirun --oversubscribe -n 2 sh -c 'midway; echo "rank $OMPI_COMM_WORLD_RANK"' | sort
