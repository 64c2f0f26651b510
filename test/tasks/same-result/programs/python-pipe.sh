# Python prints long lines into a full pipe.
# Traits: continues
python3 -c 'for index in range(100): print(index, "ACGT" * 5000)' | hold | cksum
