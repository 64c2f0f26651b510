# make continues from the times of its files, so a finished step must not run again. Its inputs come from the workdir.
# Traits: saves-beside
if [ ! -e Makefile ]; then
  printf '%s\n' 'total: sum link ; @midway; cat $^ > $@.part; mv $@.part $@; echo $@ >> steps' \
    'sum: program.sh helpers ; @cksum < $< > $@; rm helpers/sequences; touch $@; echo $@ >> steps' \
    'link: sum helpers/hold ; @cksum < helpers/hold > made; ln -s "$$PWD/made" $@; echo $@ >> steps' > Makefile
fi
make -s
cat steps total
ls helpers
